# Written by `rollcall join`, and read by all commands of this machine: flags, variables and --config come first.
name: "web-1"
role: "eds"
fleet: "rollcall"
address: "127.0.0.1"
ip: "127.0.0.1"
join: ["127.0.0.1:7946"]
gossip-key-file: "gossip.key"
eds-pub: "eds.pub"
server: ["https://127.0.0.1:8080"]
ca: "ca.pem"
cert: "machine.pem"
key: "machine-key.pem"
eds: ["127.0.0.1:18000"]
tls-ca: "ca.pem"
tls-cert: "machine.pem"
tls-key: "machine-key.pem"
keys-since: "0"
