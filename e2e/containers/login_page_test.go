package containers

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
)

func TestLoginPageCommandsAreCovered(t *testing.T) {
	harness.Parallel(t)
	const (
		password  = "TestReleasePasswordRecipeProtectsAContainer"
		webhook   = "TestReleaseWebhookRecipeOpensOnePath"
		signOn    = "TestReleaseSingleSignOnRecipeSignsInWithABrowser"
		allowList = "TestReleaseAllowListRecipeAdmitsOnlyListedCallers"
	)
	by := make(map[string]string)
	for text, test := range map[string]string{
		"ann:new": password, "my/dash": password, "https://dash.": password, "--forward-auth auto": password,
		"hash-password": webhook, "--name gate": webhook, "--forward-auth gate/password": webhook, "keygen": webhook,
		"--name sso": signOn, "my/wiki": signOn, "https://wiki.": signOn,
		"my/admin": allowList, "https://admin.": allowList,
	} {
		for _, command := range docs.CommandsIn(docs.CodeBlockWith(t, docs.LoginPage, "sh", text)) {
			by[command] = test
		}
	}
	docs.AssertCovered(t, docs.LoginPage, docs.Commands(t, docs.LoginPage), by)
}
