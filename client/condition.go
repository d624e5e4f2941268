package client

// Condition sums up an endpoint in one word. A 0.10.0 server sends none, so an empty Condition says nothing about health.
type Condition string

// These are the conditions of an endpoint.
const (
	ConditionUp      Condition = "up"
	ConditionFailing Condition = "failing" // It receives traffic, but something is wrong.
	ConditionDown    Condition = "down"
	ConditionOut     Condition = "out" // An operator took it out of service, or it is shutting down.
)

// Harm is what happens to the callers of a site or service.
type Harm string

// These are the kinds of harm, with the worst first.
const (
	HarmDown       Harm = "down"
	HarmErrors     Harm = "errors"
	HarmNoAnswer   Harm = "no_answer"
	HarmOneAddress Harm = "one_address" // A site fails at one address, and may work at others.
)
