package console

import "testing"

func TestRemedyButtonRevokesTheOverrideThatTheServerNames(t *testing.T) {
	t.Parallel()
	problem := object{"kind": "drained", "text": "a drain has left 2 services without endpoints", "then_revokes": "33333333"}
	verdict := withField(read(t, "incident.json")["verdict"].(object), "problems", []object{problem})
	drain := object{"id": "33333333", "selector": object{"zone": "eu-1c"}, "state": "drain"}
	c := openShop(t, "", object{"verdict": verdict, "overrides/33333333": drain})
	c.until("click('a drain has left', 'Revoke')")
	c.until("/Revoke the override for .*eu-1c/.test(document.body.innerText)")
}
