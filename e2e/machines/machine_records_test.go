package machines

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// signWithFleetCA writes NAME.pem and NAME-key.pem, signed with the CA of the EDS server on a host, and returns the curl
// command that presents them.
func signWithFleetCA(m *lan.Machines, server string, leaf certs.Leaf) string {
	m.T.Helper()
	var authority struct{ CAs []struct{ Cert, Key []byte } }
	must.NoError(m.T, json.Unmarshal(harness.ReadFile(m.T, filepath.Join(m.JoinedDir(server), "authority")), &authority))
	cert, key, err := must.Get(certs.ParseCA(authority.CAs[0].Cert, authority.CAs[0].Key))(m.T).Issue(leaf)
	must.NoError(m.T, err)
	path := filepath.Join(m.Home, leaf.Name)
	must.NoError(m.T, os.WriteFile(path+".pem", cert, 0o600))
	must.NoError(m.T, os.WriteFile(path+"-key.pem", key, 0o600))
	return "curl -sS --noproxy '*' --cacert " + m.JoinedDir(server) + "/ca.pem --cert " + path + ".pem --key " + path + "-key.pem "
}

func TestEveryCertificateIsListedWithTheExpiryThatItPresents(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "curl", "curl")
	prereq.Program(t, "openssl", "openssl")
	const first, web, desk = "10.0.0.5", "10.0.0.7", "10.0.0.9"
	const api, day = "https://" + first + ":8080", 24 * time.Hour
	j := lan.New(t, first, web, desk)
	server := j.StartFirstServer(first, "rollcall eds --ip "+first)
	j.Admit(harness.Binary, web, first, "web", "")

	// The server has no record of either certificate, as after a restore.
	asDesk := signWithFleetCA(j, first, certs.Leaf{Name: "desk", ID: "spiffe://rollcall/machine/operator/desk/0123abcd", Validity: 5 * day})
	asScript := signWithFleetCA(j, first, certs.Leaf{Name: "script", ID: "spiffe://example.org/script"})
	j.Script(desk, asDesk+"-f "+api+"/routes; "+asScript+api+"/healthz")
	j.AssertOutput(first, "rollcall machines | tr -s ' '", "desk operator "+desk, "script unknown "+desk)
	j.AssertOutput(first, lan.PrintStatus, "the certificate of machine desk ("+desk+") expires in 4 days and is not being renewed")
	j.AssertOutput(first, lan.CurlAsMachine+api+"/metrics", "\nrollcall_machine_certificates_expiring 1\n")

	// The machine gets a new certificate, but keeps presenting the old one until it has saved it.
	const renew = `openssl req -new -key desk-key.pem -subj /CN=desk |
		python3 -c 'import json, sys; print(json.dumps({"csr": sys.stdin.read()}))' | `
	j.Script(desk, renew+asDesk+"-f -d @- "+api+"/renew >renewed.json")
	j.AssertOutput(first, lan.PrintStatus, "expires in 4 days, and it has not saved the new one")
	j.Script(desk, `python3 -c 'import json; print(json.load(open("renewed.json"))["certificate"])' >desk.pem; `+asDesk+"-f "+api+"/routes")
	j.AwaitOutput(first, lan.CurlAsMachine+api+"/metrics", "\nrollcall_machine_certificates_expiring 0\n")

	for name, curl := range map[string]string{"desk": asDesk, "script": asScript} {
		j.Script(first, "rollcall machines revoke "+name)
		j.AssertOutput(desk, curl+api+"/healthz || echo refused", "refused")
	}

	j.StopServer(server)
	expireMachine(t, j.DataDir(first), "web", time.Now().Add(-100*day))
	server = j.StartOn(first, "rollcall eds")
	harness.AwaitLog(t, server, "gossip has settled") // The server purges old records when it starts.
	j.AwaitOutput(first, "rollcall machines | grep ^web", "expired on ")
	j.AssertOutput(first, "rollcall machines revoke web", "web is revoked")
}

// expireMachine changes the record of a machine in a stopped server's database, as if its certificate had expired.
func expireMachine(t *testing.T, dataDir, name string, at time.Time) {
	t.Helper()
	db := must.Get(bbolt.Open(filepath.Join(dataDir, "rollcall.db"), 0o600, nil))(t)
	table, changed := database.Table[map[string]any]{Bucket: "machines"}, make(map[string]map[string]any)
	must.NoError(t, db.Update(func(tx *bbolt.Tx) error {
		must.NoError(t, table.Read(tx, func(key string, record map[string]any) error {
			if record["Name"] == name {
				record["Until"], record["Presented"], record["Seen"] = at, at, at
				changed[key] = record
			}
			return nil
		}, func(err error) { t.Error(err) }))
		return table.Write(tx, changed, nil)
	}))
	must.NoError(t, db.Close())
}
