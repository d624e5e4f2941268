// Command register is an HTTP server that registers itself with Consul's official Go client.
package main

import (
	"cmp"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"
)

func main() {
	log.SetFlags(0)
	if err := serve(os.Args[1], os.Args[2], os.Args[3], os.Args[4]); err != nil {
		log.Fatal(err)
	}
}

// serve responds to every request with answer, until SIGTERM. If consul is empty, the client's default address is used.
func serve(consul, service, port, answer string) error {
	number, err := strconv.Atoi(port)
	if err != nil {
		return err
	}
	failed := make(chan error, 1)
	go func() {
		failed <- http.ListenAndServe(cmp.Or(os.Getenv("HOST"), "127.0.0.1")+":"+port,
			http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, answer) }))
	}()

	client, err := api.NewClient(&api.Config{Address: consul})
	if err != nil {
		return err
	}
	agent, id := client.Agent(), service+"-"+port
	err = agent.ServiceRegister(&api.AgentServiceRegistration{
		ID:    id,
		Name:  service,
		Port:  number,
		Tags:  []string{"v1"},
		Check: &api.AgentServiceCheck{TTL: "8s", DeregisterCriticalServiceAfter: "1m"},
	})
	if err != nil {
		return err
	}
	end := make(chan os.Signal, 1)
	signal.Notify(end, syscall.SIGTERM)
	for {
		if err := agent.UpdateTTL("service:"+id, "", api.HealthPassing); err != nil {
			return err
		}
		select {
		case <-time.After(time.Second):
		case err := <-failed:
			return err
		case <-end:
			return agent.ServiceDeregister(id)
		}
	}
}
