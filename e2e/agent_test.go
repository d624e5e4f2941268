package e2e

// What a person types: the one on each machine, the other for each container.
const (
	agentLine     = "rollcall agent --join 10.0.0.5 --gossip-key-file gossip.key"
	containerLine = "docker run -d -p 8080 --label rollcall.service=shop my/shop"
)
