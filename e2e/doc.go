// Package e2e tests the rollcall binary with real Envoys and requests through them. Each test has
// its own ports. Files that are not tests are shared with the benchmarks in bench.
//
// # Which test holds which promise
//
// These are the promises of docs/security.md, by actor. What has no test is not promised. Tests are in this package, unless a
// folder is named.
//
// A stranger on the network opens no stream, reads nothing, joins nothing, and costs no more than the bounds:
// TestOnlyACertificateThatIsGoodGetsIn, TestALockedServerAnswersOnlyWhoItKnows,
// TestStrangersAtTheGossipPortCostLittleAndBlockNoMember, TestAnAddressThatOthersReachIsOpenedOnPurposeOnly.
//
// A holder of the gossip key names no address but its own, takes no other member's id, and is out after a rotation:
// TestWhoGossipsFromElsewhereIsNoMember, TestFakeMembersAreRefusedAndReplaceNoMember,
// TestAHolderOfALeakedKeyIsLockedOutByARotation. An EDS server is believed only with the EDS servers' key, and is trusted with
// all then: TestOnlyAnEDSServerAsksForKeys in gossip.
//
// A holder of an invitation joins once, in its role, before it ends, at the server that made it:
// TestTokenCountsAsOftenAsItIsFor and TestTokenIsRefusedWithTheReason in eds/internal/joinserver. Who answers in place of that
// server gets no secret: TestOnlyTheServerOfTheInvitationGetsTheSecret in internal/joinclient. Nor does who listens or reads the
// log: TestNoSecretIsReadableOnTheWayOrInTheLog in eds.
//
// A machine that has joined does what its role may, for each row of the table, and is out at each port of each server once it
// is revoked: TestEachRoleOfAMachineMayDoSoMuch and TestRevokedMachineIsCutOffAtEachPortOfEachServer in eds,
// TestRevokedMachineStaysOutWhateverElseChanges and TestRevokedMachineIsOutAlthoughTheDiskIsFull in eds/internal/joinserver. It
// cannot pass for another one: TestMachineIsFoundByItsName and TestNoMachineHasANameThatStandsForSomethingElse, there. Another
// CA that signs its id counts for nothing: TestMachinesAreNotMixedWithCertificatesOfAnotherCA in eds.
//
// A revoked machine gets no new gossip key, and joins neither by a token that it has used nor by one that it has made:
// TestServerThatWasOffGivesTheNewKeyToNoRevokedMachine and TestRevokedMachineComesBackByNoTokenThatItHas in eds/internal/joinserver.
//
// Who may start containers registers endpoints at that machine's address alone: TestAgentRegistersAtItsOwnAddressAlone and
// TestAgentBringsSoManyEndpoints in eds/internal/registration/agentserver. The agent only reads from the engine: TestPodman in
// cmd/internal/agent/containers runs it behind a filter.
//
// A member of another service serves nothing under a name that has a key: TestServiceWithAKeyIsServedFromItsHoldersOnly in
// eds/internal/decide/admit. It gets no request for a route that a service with members has, nor for a host that neither a key
// nor --route-policy gives it: TestServiceGetsTheRoutesThatItClaimsAndNoneOfAnother,
// TestIncumbentKeepsItsRouteWhileBothServersRestart in eds, TestClaimsNeedARight and TestIncumbentKeepsWhatItHas in
// eds/internal/override/route. That does not hold against a service that is named like the host, while the one that claims it
// has neither key nor members.
//
// An Envoy reads what the policy lists, though it need not forget what it was given, and costs no more than the bounds:
// TestAnEnvoyReadsOnlyWhatThePolicySays, TestAHundredHostileClientsCostLittle, TestLargePollsCostLittle,
// TestPollsWithLongNamesCostLittle, TestAClientThatWantsTooMuchIsRefusedAndEnvoyFollowsOn. Alone it takes no endpoint from
// other Envoys: TestSingleMachineIsBelievedOnlyWhereThereIsNoOther in eds/internal/decide/outlier,
// TestBelievedClientsLeaveTheServiceEndpoints in eds/internal/registry.
//
// A viewer changes nothing, hears nothing once its token is revoked, and keeps no other reader waiting:
// TestARevokedTokenHearsNoMoreEvents, TestAnOperatorMayWhatAViewerMay in internal/auth, TestDifferenceChangesNothing in
// eds/internal/api, TestReadersWithTagsTakeTurnsByAddress in eds/internal/readers/consul.
//
// A registrar reads nothing, and changes nothing but endpoints of its services at its own address:
// TestEachRegistrarHasItsServicesAndItsEndpoints and the rest of eds/internal/api/register_test.go,
// TestARegistrarDoesNothingElse in eds/internal/web/middleware, TestRegistrationNeedsANameForAServiceWithAKey in
// eds/internal/decide/admit. At Consul's API it also reads no other machine's registrations, and has a check ask no other
// address: TestWhoRegistersAsAtConsulIsARegistrar in eds/internal/web/middleware; TestARegistrationBelongsToItsToken,
// TestErrorsHaveConsulsStatusAndText and TestServiceWithoutATTLComesBackAfterAnOutage in eds/internal/registration/consulapi.
//
// An operator is named in the audit, and changes nothing once its certificate has expired:
// TestExpiredCertificateCannotMakeChanges, TestGossipKeyIsRotatedUnderLoadWithoutLosingAMember. It may end any registration: TestOperatorEndsARegistrationOfAnotherMachine
// in eds/internal/api.
//
// Notifications go over https or loopback, to the URL in the file alone, and no name of a member calls a channel of Slack's:
// TestFilesThatCannotBeUsedAreRefused, TestRedirectsAreNotFollowed and TestBodiesStayJSONWhateverMembersCallThemselves in
// eds/internal/readers/notify.
//
// Files that all users of the machine can write, and secrets that all can read, are reported or refused:
// TestWhatEverybodyCanWriteIsToldOfAndRefusedIfStrict and TestASecretThatEverybodyCanReadIsToldOf in cmd/rollcall/cli.
package e2e
