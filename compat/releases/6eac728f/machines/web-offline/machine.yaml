# Written by `rollcall join`, and read by all commands of this machine: flags, variables and --config come first.
name: "web-offline"
role: "upstream"
fleet: "rollcall"
address: "127.0.0.2"
join: ["127.0.0.1:20799"]
gossip-key-file: "gossip.key"
eds-pub: "eds.pub"
server: ["https://127.0.0.1:20541"]
ca: "ca.pem"
cert: "machine.pem"
key: "machine-key.pem"
eds: ["127.0.0.1:22973"]
tls-ca: "ca.pem"
tls-cert: "machine.pem"
tls-key: "machine-key.pem"
keys-since: "0"
