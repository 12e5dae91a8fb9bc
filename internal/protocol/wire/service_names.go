package wire

// The names under which Gregor's services keep their state. Their topics are in package kafka, and those of queries follow
// from QueryApplicationOption.
const (
	// ConnectGroup is the group in which the nodes distribute connectors among themselves. The transactional id of a
	// source's task has this name, the connector's name and the task's number, with dashes between them.
	ConnectGroup = "gregor-connect"
	// ConfigWriterPrefix, followed by the name of a group of workers, is the transactional id of that group's leader.
	ConfigWriterPrefix = "connect-cluster-"
	// SinkGroupPrefix, followed by the name of a sink connector, is the name of its group.
	SinkGroupPrefix = "connect-"
	// RepairsPrefix, followed by the name of a table's topic, names the topic with the rows that repairs have replaced.
	RepairsPrefix = "gregor-repairs."
	// RegistryTransactionalID is that of the schema registry that leads.
	RegistryTransactionalID = "schema-registry"
)
