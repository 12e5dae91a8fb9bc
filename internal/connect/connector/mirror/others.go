package mirror

import "github.com/gregorhq/gregor/connect"

// others are MirrorMaker's remaining options. All its connectors are usually given the same configuration, so the
// options of one are harmless for the others.
var others = func() []connect.OtherOptions {
	const mirror = "org.apache.kafka.connect.mirror."
	var siblings []string
	for _, o := range options(nil, sourceOptions, syncOptions, topicOptions, groupOptions, heartbeatOptions) {
		siblings = append(siblings, o.Name)
	}
	return []connect.OtherOptions{
		{Treatment: connect.Implemented, Names: []string{
			sourcePrefix + "ssl.endpoint.identification.algorithm", sourcePrefix + "sasl.client.callback.handler.class",
		}},
		{Treatment: connect.Harmless, Reason: "it is for another of MirrorMaker's connectors", Names: siblings},
		{Treatment: connect.Harmless, Reason: "heartbeats and checkpoints are extra records in topics of their own; to have none, do not run their connectors",
			Names: []string{"emit.heartbeats.enabled", "emit.checkpoints.enabled"}},
		{Treatment: connect.Protective, Reason: "Gregor would copy what this option leaves out; use topics, topics.exclude, groups and groups.exclude", Names: []string{
			"topic.filter.class=" + mirror + "DefaultTopicFilter", "group.filter.class=" + mirror + "DefaultGroupFilter", "topics.blacklist", "groups.blacklist",
		}},
		{Treatment: connect.Refused, Reason: "config.properties.exclude selects the configs, and those that the source leaves at their defaults are not copied", Names: []string{
			"config.property.filter.class=" + mirror + "DefaultConfigPropertyFilter", "config.properties.blacklist", "use.defaults.from=target",
		}},
		{Treatment: connect.Refused, Reason: "a connector always does its work; pause or delete it instead", Names: []string{
			"enabled=true", "emit.offset-syncs.enabled=true", "refresh.topics.enabled=true",
			"refresh.groups.enabled=true",
		}},
		{Treatment: connect.Refused, Reason: "the names of the internal topics always use replication.policy.separator", Names: []string{
			"replication.policy.internal.topic.separator.enabled=true",
		}},
		{Treatment: connect.Harmless, Reason: "groups are listed, and their offsets committed, with each checkpoint", Names: []string{
			"refresh.groups.interval.seconds", "sync.group.offsets.interval.seconds",
		}},
		{Treatment: connect.Harmless, Reason: "the target is the worker's cluster", Names: []string{"target.*", "producer.*", "bootstrap.servers"}},
		{Treatment: connect.Refused, Reason: "the connection to the source is configured with the options that begin with " + sourcePrefix, Names: []string{
			"security.protocol=PLAINTEXT", "sasl.*", "ssl.*", "*.security.protocol=PLAINTEXT", "source.consumer.s*l.*", "source.admin.s*l.*", "consumer.s*l.*", "admin.s*l.*",
		}},
		{Treatment: connect.Refused, Reason: "use consumer.auto.offset.reset", Names: []string{"source.*.auto.offset.reset=earliest"}},
		{Treatment: connect.Harmless, Reason: "the connector tunes its own clients", Names: []string{
			"admin.timeout.ms", "consumer.poll.timeout.ms", "consumer.max.*", "consumer.fetch.*", "consumer.isolation.level", "source.consumer.*", "source.producer.*",
			"source.admin.*", "forwarding.admin.class", "use.incremental.alter.configs",
		}},
		{Treatment: connect.Harmless, Reason: "Gregor has no JMX; the node exports the connector's metrics", Names: []string{
			"metric.reporters", "metric.names.formats", "add.source.alias.to.metrics", "auto.include.jmx.reporter",
		}},
	}
}()
