package client

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// Clients and EDS servers of different versions exchange these structs as JSON.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON,
		CertificateReport{}, CertificateProblem{}, Plan{}, PlanStep{}, Applied{}, StateChange{}, Exposure{}, SlowClient{},
		Load{}, ServiceLoad{}, LocalityLoad{}, ClientLoad{}, Machine{}, Invite{}, Invitation{}, OpenInvitation{}, OpenInvitations{},
		Revocation{}, Aftermath{}, Service{},
		Last{}, Refused{}, Guard{}, Guards{}, Host{}, HostOverride{}, Acked{}, Registered{}, Registration{},
		Deregistration{}, ListedHost{}, Tags{}, Member{}, Follower{}, Received{}, Followed{}, NACK{}, Keys{}, KeyHolder{},
		Key{}, KeyProblem{}, Override{}, Entry{}, Changed{}, Preview{}, BeforeAfter[int]{}, HostPreview{}, Overview{},
		ServiceOverview{}, ZoneOverview{}, Problem{}, Mistake{}, auditPage{}, Routes{}, Route{}, RouteConflict{},
		Selected{}, Split{}, Step{}, Ramp{}, Shared{}, Group{}, Status{}, You{}, Server{}, Finding{}, Peer{}, Services{},
		Endpoints{}, Followers{}, InForce{}, Why{}, Holders{}, Probe{}, Gossip{}, Behind{}, Rule{}, Timeline{}, Outage{},
		Mark{}, Verdict{}, Seen{}, Traffic{}, Waited{}, Subject{}, Dismissal{}, FollowerList{}, SiteCertificate{},
		EnvoyReport{}, EnvoyUsage{}, EnvoyCounts{}, EnvoyExit{}, ReportedEnvoy{}, EnvoyOutcomes{}, OutcomeCounts{}, Callers{},
		Victim{}, EndpointChange{}, LastingDismissal{},
	)
}
