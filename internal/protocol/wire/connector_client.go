package wire

import "strings"

// ConnectClientID is the client id of the connectors that nodes run. Their tasks add a slash and the connector's name.
const ConnectClientID = "gregor-connect"

// ConnectorLevel rises whenever the built-in connectors learn something that an older worker would ignore or refuse.
// A node registers its level as the maximum of ConnectorFeature.
const ConnectorLevel, ConnectorFeature = 6, "connector.level"

// ConnectorClientID returns the client id of a connector's tasks.
func ConnectorClientID(connector string) string { return ConnectClientID + "/" + connector }

// ConnectorOf is the inverse of ConnectorClientID.
func ConnectorOf(clientID string) (connector string, ok bool) {
	return strings.CutPrefix(clientID, ConnectClientID+"/")
}

// SharedClientID returns the id by which quotas, metrics and "gregor top" know a client. All connectors have the same.
func SharedClientID(clientID string) string {
	if _, ok := ConnectorOf(clientID); ok {
		return ConnectClientID
	}
	return clientID
}
