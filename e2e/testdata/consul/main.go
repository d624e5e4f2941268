// Command consul watches a service with Consul's official Go client, and prints one line for each response.
package main

import (
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"
)

func main() {
	log.SetFlags(0)
	if err := follow(os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

// follow sends blocking queries for a service to the server at address, until a query fails.
func follow(address, service string) error {
	client, err := api.NewClient(&api.Config{Address: address})
	if err != nil {
		return err
	}
	if err := look(client, service); err != nil {
		return err
	}
	var index uint64
	for {
		entries, meta, err := client.Health().Service(service, "",
			true, &api.QueryOptions{WaitIndex: index, WaitTime: time.Minute})
		if err != nil {
			return err
		}
		index = meta.LastIndex
		line := []string{"serving"}
		for _, e := range entries {
			line = append(line, fmt.Sprintf("%s:%d=%s", e.Service.Address, e.Service.Port, e.Checks.AggregatedStatus()))
		}
		fmt.Println(strings.Join(line, " "))
	}
}

// look prints the agent's configuration, the leader and the service's catalog entries once.
func look(client *api.Client, service string) error {
	self, err := client.Agent().Self()
	if err != nil {
		return err
	}
	leader, err := client.Status().Leader()
	if err != nil {
		return err
	}
	names, meta, err := client.Catalog().Services(nil)
	if err != nil {
		return err
	}
	fmt.Println("datacenter",
		self["Config"]["Datacenter"], "leader", leader, "known", meta.KnownLeader, "tags", names[service])
	list, _, err := client.Catalog().Service(service, "", nil)
	if err != nil {
		return err
	}
	for _, s := range list {
		line := []any{
			"endpoint", s.ServiceID, s.Node, s.Datacenter, s.ServiceAddress,
			s.ServicePort, s.ServiceMeta, s.ServiceWeights.Passing,
		}
		if s.ServiceLocality != nil {
			line = append(line, s.ServiceLocality.Zone)
		}
		fmt.Println(line...)
	}
	return nil
}
