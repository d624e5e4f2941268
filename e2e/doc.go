// Package e2e tests the rollcall binaries by running real Envoys and sending requests through them. Each test has its
// own ports. The non-test files are shared with the benchmarks in e2e/bench.
//
// # Tests for the security guarantees
//
// This section lists the guarantees of docs/security.md by actor, with the tests that check them. Anything without a
// test is not guaranteed. A test is in this package unless a directory is given.
//
// An unauthenticated client cannot open a stream, read anything or join the fleet, and cannot use more resources than
// the limits allow:
//   - TestOnlyACertificateThatIsGoodGetsIn
//   - TestALockedServerAnswersOnlyWhoItKnows
//   - TestStrangersAtTheGossipPortCostLittleAndBlockNoMember
//   - TestAnAddressThatOthersReachIsOpenedOnPurposeOnly
//
// A holder of the gossip key can register only its own address, cannot take another member's ID, and is locked out when
// the key is rotated. A member is accepted as an EDS server only if it has the EDS servers' key, and is then fully
// trusted:
//   - TestWhoGossipsFromElsewhereIsNoMember
//   - TestFakeMembersAreRefusedAndReplaceNoMember
//   - TestAHolderOfALeakedKeyIsLockedOutByARotation
//   - TestOnlyAnEDSServerAsksForKeys in gossip
//
// A holder of an invitation can join once, in the invitation's role, before it expires, and only at the server that
// issued it. No secret is revealed to someone who impersonates that server, eavesdrops or reads the log:
//   - TestTokenCountsAsOftenAsItIsFor and TestTokenIsRefusedWithTheReason in eds/internal/joinserver
//   - TestOnlyTheServerOfTheInvitationGetsTheSecret in internal/joinclient
//   - TestNoSecretIsReadableOnTheWayOrInTheLog in eds
//
// A machine that has joined can do only what the table of roles allows. Once it is revoked, it is cut off at every port
// of every server:
//   - TestEachRoleOfAMachineMayDoSoMuch and TestRevokedMachineIsCutOffAtEachPortOfEachServer in eds
//   - TestRevokedMachineStaysOutWhateverElseChanges and TestRevokedMachineIsOutAlthoughTheDiskIsFull in
//     eds/internal/joinserver
//
// A machine cannot impersonate another machine, and a certificate for a machine's ID from another CA is not accepted as
// that machine:
//   - TestMachineIsFoundByItsName and TestNoMachineHasANameThatStandsForSomethingElse in eds/internal/joinserver
//   - TestMachinesAreNotMixedWithCertificatesOfAnotherCA in eds
//
// A revoked machine receives no new gossip key, and cannot rejoin with a token that it has used or created:
//   - TestServerThatWasOffGivesTheNewKeyToNoRevokedMachine and TestRevokedMachineComesBackByNoTokenThatItHas in
//     eds/internal/joinserver
//
// A user who can start containers on a machine can register endpoints only at that machine's address. The agent only
// reads from the container engine:
//   - TestAgentRegistersAtItsOwnAddressAlone and TestAgentBringsSoManyEndpoints in
//     eds/internal/registration/agentserver
//   - TestPodman in cmd/internal/agent/containers, which runs the agent behind a request filter
//
// A member of one service cannot register for another service that is protected by a key. It cannot take over a route
// from a service that has members, or claim a host name unless a key or --route-policy grants it. The exception is a
// service whose name equals the host name, as long as the service that claims that host has neither a key nor members:
//   - TestServiceWithAKeyIsServedFromItsHoldersOnly in eds/internal/decide/admit
//   - TestServiceGetsTheRoutesThatItClaimsAndNoneOfAnother
//   - TestIncumbentKeepsItsRouteWhileBothServersRestart in eds
//   - TestClaimsNeedARight and TestIncumbentKeepsWhatItHas in eds/internal/override/route
//
// An Envoy can read only what the policy allows, although it may keep what it has already received, and cannot use more
// resources than the limits allow. The load reports of a single Envoy cannot remove an endpoint from other Envoys:
//   - TestAnEnvoyReadsOnlyWhatThePolicySays
//   - TestAHundredHostileClientsCostLittle, TestLargePollsCostLittle and TestPollsWithLongNamesCostLittle
//   - TestAClientThatWantsTooMuchIsRefusedAndEnvoyFollowsOn
//   - TestSingleMachineIsBelievedOnlyWhereThereIsNoOther in eds/internal/decide/outlier
//   - TestBelievedClientsLeaveTheServiceEndpoints in eds/internal/registry
//
// A viewer cannot change anything, receives no more events once its token is revoked, and cannot make other readers
// wait:
//   - TestARevokedTokenHearsNoMoreEvents
//   - TestAnOperatorMayWhatAViewerMay in internal/auth
//   - TestDifferenceChangesNothing in eds/internal/api
//   - TestReadersWithTagsTakeTurnsByAddress in eds/internal/readers/consul
//
// A registrar cannot read anything, and can change only the endpoints of its own services at its own address:
//   - TestEachRegistrarHasItsServicesAndItsEndpoints and the rest of eds/internal/api/register_test.go
//   - TestARegistrarDoesNothingElse in eds/internal/web/middleware
//   - TestRegistrationNeedsANameForAServiceWithAKey in eds/internal/decide/admit
//
// Through the Consul API, a registrar also cannot read another machine's registrations or point a health check at
// another address:
//   - TestWhoRegistersAsAtConsulIsARegistrar in eds/internal/web/middleware
//   - TestARegistrationBelongsToItsToken, TestErrorsHaveConsulsStatusAndText and
//     TestServiceWithoutATTLComesBackAfterAnOutage in eds/internal/registration/consulapi
//
// An operator is identified in the audit log, and cannot change anything once their certificate has expired. An
// operator may remove any registration:
//   - TestExpiredCertificateCannotMakeChanges
//   - TestGossipKeyIsRotatedUnderLoadWithoutLosingAMember
//   - TestOperatorEndsARegistrationOfAnotherMachine in eds/internal/api
//
// Notifications are sent only over HTTPS or loopback, and only to the URL in the configuration file. A member's name
// cannot trigger a Slack channel mention:
//   - TestFilesThatCannotBeUsedAreRefused, TestRedirectsAreNotFollowed and
//     TestBodiesStayJSONWhateverMembersCallThemselves in eds/internal/readers/notify
//
// World-writable files and world-readable secrets are reported or rejected:
//   - TestWhatEverybodyCanWriteIsToldOfAndRefusedIfStrict and TestASecretThatEverybodyCanReadIsToldOf in
//     cmd/rollcall/cli
package e2e
