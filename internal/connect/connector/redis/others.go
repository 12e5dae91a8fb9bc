package redis

import "github.com/gregorhq/gregor/connect"

// others are the remaining options of Redis's own connector.
var others = []connect.OtherOptions{
	{Treatment: connect.Harmless, Reason: "redis.uri names the server", Names: []string{"redis.host", "redis.port"}},
	{Treatment: connect.Harmless, Reason: "each task has one connection, and waits 30 seconds for a response", Names: []string{"redis.pool", "redis.timeout"}},
	{Treatment: connect.Harmless, Reason: "Gregor keeps its offsets in Kafka", Names: []string{"redis.offset.namespace"}},
	{Treatment: connect.Refused, Reason: "Gregor writes to a single server, not to a Redis Cluster", Names: []string{"redis.cluster=false", "redis.cluster.address.remap.enabled=false"}},
	{Treatment: connect.Refused, Reason: "Gregor verifies every server with the machine's CA certificates, or with those in SSL_CERT_FILE", Names: []string{"redis.insecure=false", "redis.cacert"}},
	{Treatment: connect.Refused, Reason: "this connector presents no client certificate", Names: []string{"redis.key.file", "redis.key.cert", "redis.key.password"}},
	{Treatment: connect.Refused, Reason: "Gregor writes text as UTF-8", Names: []string{"redis.charset=UTF-8|UTF8"}},
	{Treatment: connect.Refused, Reason: "redis.command chooses the data structure", Names: []string{
		"redis.type", "redis.hashfield.hash", "redis.hashfield.field", "redis.hashfield.hexpire.enabled=false", "redis.hashfield.hexpire.ttl=-1",
	}},
	{Treatment: connect.Refused, Reason: "redis.key contains the whole key, as in ${topic}:${key}", Names: []string{"redis.keyspace=${topic}", "redis.separator=:"}},
	{Treatment: connect.Refused, Reason: "redis.ttl sets the time to live", Names: []string{"redis.key.ttl=-1"}},
	{Treatment: connect.Refused, Reason: "Gregor does not write in transactions", Names: []string{"redis.multiexec=false"}},
}
