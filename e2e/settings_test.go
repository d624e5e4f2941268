package e2e

const routingPage = "docs/routing.md"
