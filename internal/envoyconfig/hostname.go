package envoyconfig

// NodeHostName is the key, among rollcall's settings in a node's metadata, of the host name of the Envoy's machine. EDS
// servers only display it.
const NodeHostName = "hostname"
