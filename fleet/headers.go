package fleet

// HTTP headers that rollcall defines.
const (
	// IDHeader carries an upstream's member ID in its responses, so that a health check can detect a new process at an
	// old address.
	IDHeader = "X-Rollcall-Id"
	// ActorHeader carries the operator's name in an API request, for the audit log.
	ActorHeader = "X-Rollcall-Actor"
	// KeepGroupsHeader with the value true makes an EDS server reject a write after which a split would fail more
	// requests.
	KeepGroupsHeader = "X-Rollcall-Keep-Groups"
	// UnsettledHeader in an API response means that the EDS server has just started and is still discovering the fleet,
	// so the result may be incomplete.
	UnsettledHeader = "X-Rollcall-Unsettled"
	// ServersHeader in an API response lists the API addresses of the fleet's EDS servers, separated by commas. It is
	// sent to a joined machine whose request has the same header, with any value.
	ServersHeader = "X-Rollcall-Servers"
)
