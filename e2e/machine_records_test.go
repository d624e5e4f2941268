package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// signWithFleetCA writes NAME.pem and NAME-key.pem, signed with the CA of the EDS server on a host, and returns the curl
// command that presents them.
func (j joinHosts) signWithFleetCA(server string, leaf certs.Leaf) string {
	j.t.Helper()
	var authority struct{ CAs []struct{ Cert, Key []byte } }
	must(j.t, 0, json.Unmarshal(mustFunc(os.ReadFile(filepath.Join(j.folder(server), "authority")))(j.t), &authority))
	cert, key, err := mustFunc(certs.ParseCA(authority.CAs[0].Cert, authority.CAs[0].Key))(j.t).Issue(leaf)
	must(j.t, 0, err)
	path := filepath.Join(j.home, leaf.Name)
	must(j.t, 0, os.WriteFile(path+".pem", cert, 0o600))
	must(j.t, 0, os.WriteFile(path+"-key.pem", key, 0o600))
	return "curl -sS --noproxy '*' --cacert " + j.folder(server) + "/ca.pem --cert " + path + ".pem --key " + path + "-key.pem "
}

func TestEveryCertificateIsListedWithTheExpiryThatItPresents(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "curl", "curl")
	prereq.Program(t, "openssl", "openssl")
	const first, web, desk = "10.0.0.5", "10.0.0.7", "10.0.0.9"
	const api, day = "https://" + first + ":8080", 24 * time.Hour
	j := joinHosts{newReadmeHosts(t, first, web, desk)}
	server := j.startFirstServer(first, "rollcall eds --ip "+first)
	j.admit(binary, web, first, "web", "")

	// The server has no record of either certificate, as after a restore.
	asDesk := j.signWithFleetCA(first, certs.Leaf{Name: "desk", ID: "spiffe://rollcall/machine/operator/desk/0123abcd", Validity: 5 * day})
	asScript := j.signWithFleetCA(first, certs.Leaf{Name: "script", ID: "spiffe://example.org/script"})
	j.script(desk, asDesk+"-f "+api+"/routes; "+asScript+api+"/healthz")
	j.requireOutput(first, "rollcall machines | tr -s ' '", "desk operator "+desk, "script unknown "+desk)
	j.requireOutput(first, printStatus, "the certificate of machine desk ("+desk+") expires in 4 days and is not being renewed")
	j.requireOutput(first, curlAsMachine+api+"/metrics", "\nrollcall_machine_certificates_expiring 1\n")

	// The machine gets a new certificate, but keeps presenting the old one until it has saved it.
	const renew = `openssl req -new -key desk-key.pem -subj /CN=desk |
		python3 -c 'import json, sys; print(json.dumps({"csr": sys.stdin.read()}))' | `
	j.script(desk, renew+asDesk+"-f -d @- "+api+"/renew >renewed.json")
	j.requireOutput(first, printStatus, "expires in 4 days, and it has not saved the new one")
	j.script(desk, `python3 -c 'import json; print(json.load(open("renewed.json"))["certificate"])' >desk.pem; `+asDesk+"-f "+api+"/routes")
	j.awaitOutput(first, curlAsMachine+api+"/metrics", "\nrollcall_machine_certificates_expiring 0\n")

	for name, curl := range map[string]string{"desk": asDesk, "script": asScript} {
		j.script(first, "rollcall machines revoke "+name)
		j.requireOutput(desk, curl+api+"/healthz || echo refused", "refused")
	}

	j.stopServer(server)
	expireMachine(t, j.dataDirOf(first), "web", time.Now().Add(-100*day))
	server = j.startOn(first, "rollcall eds")
	awaitLog(t, server, "gossip has settled") // The server purges old records when it starts.
	j.awaitOutput(first, "rollcall machines | grep ^web", "expired on ")
	j.requireOutput(first, "rollcall machines revoke web", "web is revoked")
}

// expireMachine changes the record of a machine in a stopped server's database, as if its certificate had expired.
func expireMachine(t *testing.T, dataDir, name string, at time.Time) {
	t.Helper()
	db := mustFunc(bbolt.Open(filepath.Join(dataDir, "rollcall.db"), 0o600, nil))(t)
	table, changed := database.Table[map[string]any]{Bucket: "machines"}, make(map[string]map[string]any)
	must(t, 0, db.Update(func(tx *bbolt.Tx) error {
		must(t, 0, table.Read(tx, func(key string, record map[string]any) error {
			if record["Name"] == name {
				record["Until"], record["Presented"], record["Seen"] = at, at, at
				changed[key] = record
			}
			return nil
		}, func(err error) { t.Error(err) }))
		return table.Write(tx, changed, nil)
	}))
	must(t, 0, db.Close())
}
