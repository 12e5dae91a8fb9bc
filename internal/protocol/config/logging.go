package config

// The broker keys that control what a node logs.
const (
	LogLevel       = "log.level"
	LoggedUser     = "log.requests.user"
	LoggedClientID = "log.requests.client.id"
	LoggedAddress  = "log.requests.address"
)
