// Package security tests authentication, keys and limits against hostile clients and members.
//
// # Tests for the security guarantees
//
// This section lists the guarantees of docs/security.md by actor, with the tests that check them. Anything
// without a test is not guaranteed. A test is in this package unless a directory is given.
//
// An unauthenticated client cannot open a stream, read anything or join the fleet, and cannot use more resources than
// the limits allow:
//   - TestOnlyValidClientCertificatesAreAccepted
//   - TestSecuredServerRejectsUnknownClients
//   - TestUnauthenticatedGossipConnectionsCostLittleAndBlockNoMember
//   - TestUnprotectedReachablePortRequiresTheInsecureFlag
//
// A holder of the gossip key can register only its own address, cannot take another member's ID, and is locked out when
// the key is rotated. A member is accepted as an EDS server only if it has the EDS servers' key, and is then fully
// trusted:
//   - TestProcessOutsideTheAllowedCIDRCannotJoinEvenWithTheKey
//   - TestFakeMembersAreRefusedAndReplaceNoMember
//   - TestAHolderOfALeakedKeyIsLockedOutByARotation
//   - TestOnlyAnEDSServerAsksForKeys in gossip
//
// A holder of an invitation can join in the invitation's role, before it expires, and only at the server that issued
// it. An invitation works once, unless it was created for more uses. No secret is revealed to someone who impersonates
// that server, eavesdrops or reads the log:
//   - TestInvitationIsLimitedToItsNumberOfUses and TestInvalidInvitationIsRefusedWithTheReason in
//     eds/internal/joinserver
//   - TestOnlyTheServerOfTheInvitationGetsTheSecret in internal/joinclient
//   - TestMachineEnrollmentLeaksNoSecretToTheNetworkOrLog in eds
//
// A machine that has joined can do only what its role allows (see "Machines that join" in docs/security.md).
// Once it is revoked, it is cut off at every port of every server:
//   - TestAPIAllowsOrDeniesRequestsAccordingToTheMachineRole in eds
//   - TestRevokedMachineIsDisconnectedFromHTTPAndXDSOnEveryServer in eds
//   - TestRevokedMachineStaysOutWhateverElseChanges and TestRevokedMachineIsOutAlthoughTheDiskIsFull in
//     eds/internal/joinserver
//
// A revoked machine loses its endpoints and the gossip key, and no other machine does. A server that was off, has lost
// its database or is revoked itself does not undo that:
//   - TestRevocationRemovesOnlyTheRevokedMachines and TestRevokedServerThatKeepsRunningIsLeftBehind in e2e/machines
//   - TestServerThatMissedAKeyRotationOrLostItsDatabaseHandsOutNoWrongKey in e2e/machines
//   - TestEveryCertificateIsListedWithTheExpiryThatItPresents in e2e/machines
//
// Only root and the server's user on an EDS server's machine can obtain the CA's key. Operators cannot, and neither can
// the packaged Envoy and applications on that machine:
//   - TestOnlyAnEDSServersOwnUserObtainsTheCAKey in e2e/machines
//   - TestPackagedUsersCannotObtainTheCAKey in e2e/machines
//
// A machine cannot impersonate another machine, and a certificate for a machine's ID from another CA is not accepted as
// that machine:
//   - TestMachineIsFoundByItsName and TestMachineNamesThatResembleFlagsOrPathsAreSanitized in eds/internal/joinserver
//   - TestBuiltInCACannotBeCombinedWithExternalCertificates in eds
//
// A revoked machine receives no new gossip key, and cannot rejoin with an invitation that it has used or created:
//   - TestServerThatWasOffGivesTheNewKeyToNoRevokedMachine and
//     TestRevokedMachineCannotRejoinWithInvitationsItUsedOrCreated in eds/internal/joinserver
//
// A user who can start containers on a machine can register endpoints only at that machine's address. The agent only
// reads from the container engine:
//   - TestAgentRegistersAtItsOwnAddressAlone and TestAgentCannotExceedTheEndpointLimit in
//     eds/internal/registration/agentserver
//   - TestPodman in internal/agent/containers, which runs the agent behind a request filter
//
// A member of one service cannot register for another service that has a service key, which is a key in --service-keys
// that the service's members must sign with. It cannot take over a route from a service that has members, or claim a
// host name unless a service key or --route-policy grants it. There is one exception: a service named shop needs no
// grant for the host name shop. That exception does not apply if another service claims the host shop and has a service
// key or members:
//   - TestServiceWithAKeyAdmitsOnlyMembersWithAValidSignature in eds/internal/decide/admit
//   - TestServiceGetsTheRoutesThatItClaimsAndNoneOfAnother in e2e/routing
//   - TestSameServiceWinsARouteConflictAfterServersRestart in eds
//   - TestServiceCannotClaimAHostnameWithoutPermission and TestLiveServiceKeepsItsRouteAgainstLaterClaims in
//     eds/internal/override/route
//
// A caller reaches a protected service only with the approval of its login service, and cannot choose the identity that the
// application sees. A registration cannot declare a login, and a service key keeps others from posing as the login service:
//   - TestNoUnapprovedRequestReachesAProtectedService and TestOnlyTheLoginServiceIdentifiesTheUser in e2e/routing
//   - TestRegistrationCannotDeclareALogin in eds/internal/api
//   - TestReleasePasswordRecipeProtectsAContainer in e2e/containers
//
// An Envoy can read only what the policy allows, although it may keep what it has already received, and cannot use more
// resources than the limits allow. The load reports of a single Envoy cannot remove an endpoint from other Envoys:
//   - TestAnEnvoyReadsOnlyWhatThePolicySays
//   - TestAHundredHostileClientsCostLittle, TestLargePollsCostLittle and TestPollsWithLongNamesCostLittle
//   - TestClientOverTheLimitsIsRefusedWhileEnvoyKeepsGettingUpdates
//   - TestFailureReportsFromOneMachineAreTrustedOnlyIfNoOtherMachineHasClients in eds/internal/decide/outlier
//   - TestOutlierEjectionKeepsHalfOfTheUsableEndpoints in eds/internal/registry
//
// A viewer, which is an API client with read-only access, cannot change anything, receives no more events once its API
// token is revoked, and cannot make other readers wait:
//   - TestRevokedTokenReceivesNoMoreEvents
//   - TestOperatorPermissionsIncludeViewerPermissions in internal/auth
//   - TestDiffingADeclarativeConfigChangesNothing in eds/internal/api
//   - TestTagQueriesOfOneAddressDoNotDelayOtherAddresses in eds/internal/consul
//
// A registrar, which is an API client that may only register endpoints, cannot read anything, and can change only the
// endpoints of its own services at its own address:
//   - TestRegistrationTokenIsLimitedToItsOwnServicesAndEndpoints and the rest of eds/internal/api/register_test.go
//   - TestARegistrarDoesNothingElse in eds/internal/web/middleware
//   - TestRegisteringInAServiceWithASigningKeyNeedsExplicitPermission in eds/internal/decide/admit
//
// Through the Consul API, a registrar also cannot read another machine's registrations or point a health check at
// another address:
//   - TestConsulRegistrationRequiresTheRegistrarRole in eds/internal/web/middleware
//   - TestARegistrationBelongsToItsToken, TestErrorsHaveConsulsStatusAndText and
//     TestServiceWithoutATTLComesBackAfterAnOutage in eds/internal/registration/consulapi
//
// An operator is identified in the audit log, and cannot change anything once their certificate has expired. An
// operator may remove any registration:
//   - TestExpiredCertificateCannotMakeChanges
//   - TestGossipKeyRotationUnderLoadIsAuditedAndLosesNoMember
//   - TestOperatorCanDeregisterAnEndpointOfAnotherMachine in eds/internal/api
//
// Notifications are sent only over HTTPS or loopback, and only to the URL in the configuration file. A member's name
// cannot trigger a Slack channel mention:
//   - TestFilesThatCannotBeUsedAreRefused, TestRedirectsAreNotFollowed and
//     TestBodiesStayJSONWhateverMembersCallThemselves in eds/internal/status/notify
//
// A web page can neither stop an Envoy of `rollcall envoy run` nor read the fleet:
//   - TestWebPageCanNeitherStopEnvoyNorReadTheFleet
//   - TestOnlyTheAdminSocketAcceptsChanges in e2e/reload
//
// World-writable files and world-readable secrets are reported or rejected:
//   - TestWhatEverybodyCanWriteIsToldOfAndRefusedIfStrict and TestASecretThatEverybodyCanReadIsToldOf in
//     cmd/rollcall/cli
package security
