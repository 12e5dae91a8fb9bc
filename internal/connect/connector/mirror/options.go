package mirror

import (
	"errors"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// Names of options that several parts of the package use.
const (
	sourcePrefix      = "source.cluster." // the prefix for Java client settings
	sourceServers     = sourcePrefix + "bootstrap.servers"
	sourceAliasOption = "source.cluster.alias"
	targetAliasOption = "target.cluster.alias"
	policyOption      = "replication.policy.class"
	syncsLocation     = "offset-syncs.topic.location"
	lossOption        = "data.loss.policy"
)

const heartbeatsTopic = "heartbeats"

// Option groups, as user interfaces show them.
const (
	clusterGroup = "Clusters"
	topicGroup   = "Topics"
	groupGroup   = "Consumer Groups"
)

// commonOptions are the options that all the connectors share. Keys and values are copied as they are.
var commonOptions = []connect.Option{
	{Name: "key.converter", Type: connect.ClassOption, Default: byteConverter, Importance: "LOW", Doc: "Converts record keys."},
	{Name: "value.converter", Type: connect.ClassOption, Default: byteConverter, Importance: "LOW", Doc: "Converts record values."},
	{Name: "header.converter", Type: connect.ClassOption, Default: byteConverter, Importance: "LOW", Doc: "Converts record headers."},
	{Name: sourceAliasOption, Default: "source", Importance: "HIGH", Group: clusterGroup, Doc: "A name for the source cluster. It appears in the names of mirrored and internal topics."},
	{Name: targetAliasOption, Default: "target", Importance: "HIGH", Group: clusterGroup, Doc: "A name for the worker's cluster."},
	{Name: "replication.policy.separator", Default: ".", Importance: "LOW", Group: topicGroup, Doc: "The text between the alias and the topic name."},
}

var storeTypes = []string{"PEM", "JKS", "PKCS12"}

const byteConverter = "org.apache.kafka.connect.converters.ByteArrayConverter"

// sourceOptions configure the connection to the source cluster, which of its topics are mirrored, and what the copies
// are called.
var sourceOptions = []connect.Option{
	{Name: sourceServers, Required: true, Importance: "HIGH", Group: clusterGroup, Doc: "The addresses of one or more source brokers, such as old-1:9092,old-2:9092. The target is the worker's cluster."},
	{Name: sourcePrefix + "security.protocol", Default: "PLAINTEXT", Allowed: []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, Group: clusterGroup, Doc: "Whether the source needs TLS or SASL."},
	{Name: sourcePrefix + "sasl.mechanism", Group: clusterGroup,
		Doc: "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI or AWS_MSK_IAM."},
	{Name: sourcePrefix + "sasl.kerberos.service.name", Importance: "LOW", Group: clusterGroup, Doc: "For GSSAPI; usually kafka."},
	{Name: sourcePrefix + kit.TokenURLKey, Importance: "LOW", Group: clusterGroup, File: kit.TokenFile, Check: checkTokenURL,
		Doc: "For OAUTHBEARER: file:///PATH of a token, which the connector reads for each authentication."},
	{Name: sourcePrefix + "sasl.jaas.config", Type: connect.PasswordOption, Group: clusterGroup, File: kit.KerberosFile,
		Doc: `The credentials, in the form org.apache.kafka.common.security.scram.ScramLoginModule required username="…" password="…";`},
	{Name: sourcePrefix + "ssl.truststore.type", Default: "PEM", Allowed: storeTypes, Importance: "LOW", Group: clusterGroup, Doc: "The format of ssl.truststore.location."},
	{Name: sourcePrefix + "ssl.truststore.location", Group: clusterGroup, Doc: "A PEM, JKS or PKCS#12 file with the certificates that the connector trusts. By default, it trusts the system's CAs.", File: pemFile},
	{Name: sourcePrefix + "ssl.truststore.password", Type: connect.PasswordOption, Importance: "LOW", Group: clusterGroup, Doc: "The password of a JKS or PKCS#12 trust store."},
	{Name: sourcePrefix + "ssl.truststore.certificates", Group: clusterGroup, Doc: "The certificates themselves, instead of a file.", File: pemFile},
	{Name: sourcePrefix + "ssl.keystore.type", Default: "PEM", Allowed: storeTypes, Importance: "LOW", Group: clusterGroup, Doc: "The format of ssl.keystore.location."},
	{Name: sourcePrefix + "ssl.keystore.location", Group: clusterGroup, Doc: "A PEM, JKS or PKCS#12 file with the connector's key and certificate, if the source requires one.", File: pemFile},
	{Name: sourcePrefix + "ssl.keystore.password", Type: connect.PasswordOption, Importance: "LOW", Group: clusterGroup, Doc: "The password of a JKS or PKCS#12 key store."},
	{Name: sourcePrefix + "ssl.key.password", Type: connect.PasswordOption, Importance: "LOW", Group: clusterGroup, Doc: "The password of the key, if it has its own."},
	{Name: sourcePrefix + "ssl.keystore.certificate.chain", Group: clusterGroup, Doc: "The certificate itself, instead of a file.", File: pemFile},
	{Name: sourcePrefix + "ssl.keystore.key", Type: connect.PasswordOption, Group: clusterGroup, Doc: "The key itself, instead of a file.", File: pemFile},

	{Name: "topics", Type: connect.ListOption, Default: ".*", Importance: "HIGH", Group: topicGroup, Doc: "The topics to mirror: names and regular expressions.", Check: checkPatterns},
	{Name: "topics.exclude", Type: connect.ListOption, Default: `mm2.*\.internal,.*\.replica,__.*`, Importance: "HIGH", Group: topicGroup, Doc: "Topics that are not mirrored.", Check: checkPatterns},
	{Name: policyOption, Type: connect.ClassOption, Default: "org.apache.kafka.connect.mirror.DefaultReplicationPolicy", Importance: "LOW", Group: topicGroup, Check: checkPolicy,
		Doc: "With DefaultReplicationPolicy, topic names on the target are prefixed with the source alias. With IdentityReplicationPolicy, they stay the same."},
	{Name: "heartbeats.replication.enabled", Type: connect.BoolOption, Default: "true", Importance: "LOW", Group: topicGroup, Doc: "Whether heartbeat topics are always mirrored, and prefixed with the source alias."},
}

// syncOptions are for the offset syncs topic. copyTopics writes to that topic, and copyGroups reads from it.
var syncOptions = []connect.Option{
	{Name: syncsLocation, Default: "source", Allowed: []string{"source", "target"}, Importance: "LOW", Group: groupGroup, Doc: "The cluster that hosts the offset syncs topic. With \"target\", the connector writes nothing to the source."},
	{Name: "offset-syncs.topic.replication.factor", Type: connect.IntOption, Default: "-1", Importance: "LOW", Group: groupGroup, Doc: "The replication factor of the offset syncs topic; -1 means the cluster's default."},
}

var topicOptions = []connect.Option{
	{Name: "replication.factor", Type: connect.IntOption, Default: "-1", Group: topicGroup, Doc: "The replication factor for new topics; -1 means the target's default."},
	{Name: "refresh.topics.interval.seconds", Type: connect.LongOption, Default: "600", Importance: "LOW", Group: topicGroup, Doc: "How often the connector looks for new topics and partitions.", Check: atLeastOne},
	{Name: "sync.topic.configs.enabled", Type: connect.BoolOption, Default: "true", Importance: "LOW", Group: topicGroup, Doc: "Whether config changes are copied. New topics are always created with the source's configs."},
	{Name: "sync.topic.configs.interval.seconds", Type: connect.LongOption, Default: "600", Importance: "LOW", Group: topicGroup, Doc: "How often the connector syncs topic configs.", Check: atLeastOne},
	{Name: "config.properties.exclude", Type: connect.ListOption, Importance: "LOW", Group: topicGroup, Doc: "Configs that are not copied: names and regular expressions.", Check: checkPatterns,
		Default: `follower\.replication\.throttled\.replicas,leader\.replication\.throttled\.replicas,message\.timestamp\..*,unclean\.leader\.election\.enable,min\.insync\.replicas,remote\..*,local\.retention\..*`},
	{Name: "sync.topic.acls.enabled", Type: connect.BoolOption, Default: "true", Importance: "LOW", Group: topicGroup, Doc: "Whether topic ACLs are copied. Write permissions are never copied."},
	{Name: "sync.topic.acls.interval.seconds", Type: connect.LongOption, Default: "600", Importance: "LOW", Group: topicGroup, Doc: "How often the connector syncs ACLs.", Check: atLeastOne},
	{Name: "consumer.auto.offset.reset", Default: "earliest", Allowed: []string{"earliest", "latest"}, Importance: "LOW", Group: topicGroup, Doc: "With \"latest\", records that exist before the connector starts are not copied."},
	{Name: startOption, Default: "earliest", Allowed: []string{"earliest", atPromotion}, Group: topicGroup,
		Doc: "With \"promotion\", the source is a Gregor cluster that a link has filled from the target, and only the records " +
			"that were written after the link's promotion are copied."},
	{Name: lossOption, Default: "fail", Allowed: []string{"fail", "continue"}, Importance: "LOW", Group: topicGroup,
		Doc: "What a task does if a source topic was recreated or truncated, or if its records were deleted before they were copied. " +
			"With \"continue\", it logs a warning and copies what the source has now."},
	{Name: "offset.lag.max", Type: connect.LongOption, Default: "100", Importance: "LOW", Group: groupGroup, Doc: "The maximum number of records between two offset syncs. Consumers may reread this many records when they move to the target.", Check: atLeastOne},
	{Name: "origin.header.enabled", Type: connect.BoolOption, Default: "true", Importance: "LOW", Group: topicGroup,
		Doc: "Whether to add the " + originHeader + " header when mirrored topics keep their names. The header holds " +
			"the source cluster's id, so that two clusters can mirror each other without copying records back."},
}

var groupOptions = []connect.Option{
	{Name: "groups", Type: connect.ListOption, Default: ".*", Importance: "HIGH", Group: groupGroup, Doc: "The consumer groups to mirror: names and regular expressions.", Check: checkPatterns},
	{Name: "groups.exclude", Type: connect.ListOption, Default: "console-consumer-.*,connect-.*,__.*", Importance: "HIGH", Group: groupGroup, Doc: "Consumer groups that are not mirrored.", Check: checkPatterns},
	{Name: "emit.checkpoints.interval.seconds", Type: connect.LongOption, Default: "60", Importance: "LOW", Group: groupGroup, Doc: "How often the connector translates group offsets.", Check: atLeastOne},
	{Name: "sync.group.offsets.enabled", Type: connect.BoolOption, Default: "false", Group: groupGroup, Doc: "Whether to commit translated offsets on the target for groups that have no members there."},
	{Name: "checkpoints.topic.replication.factor", Type: connect.IntOption, Default: "-1", Importance: "LOW", Group: groupGroup, Doc: "The replication factor of the checkpoints topic; -1 means the target's default."},
}

var heartbeatOptions = []connect.Option{
	{Name: "emit.heartbeats.interval.seconds", Type: connect.LongOption, Default: "1", Doc: "The time between heartbeats.", Check: atLeastOne},
	{Name: "heartbeats.topic.replication.factor", Type: connect.IntOption, Default: "-1", Importance: "LOW", Doc: "The replication factor of the heartbeats topic; -1 means the cluster's default."},
}

// moving contains the defaults of MirrorConnector that differ from MirrorMaker's. They are chosen for moving from one
// cluster to another.
var moving = map[string]string{
	sourceAliasOption: "", // the name of the connector
	policyOption:      "org.apache.kafka.connect.mirror.IdentityReplicationPolicy", "heartbeats.replication.enabled": "false",
	"topics.exclude": `mm2.*\.internal,.*\.checkpoints\.internal,__.*,_connect-.*`, "groups.exclude": "console-consumer-.*,__.*",
	syncsLocation: "target", "sync.group.offsets.enabled": "true",
	"refresh.topics.interval.seconds": "10", "sync.topic.configs.interval.seconds": "60", "sync.topic.acls.interval.seconds": "60", "emit.checkpoints.interval.seconds": "5",
}

// options returns a connector's options. Entries in the defaults map override the options' own defaults.
func options(defaults map[string]string, parts ...[]connect.Option) []connect.Option {
	all := slices.Concat(append([][]connect.Option{commonOptions}, parts...)...)
	for i := range all {
		if value, ok := defaults[all[i].Name]; ok {
			all[i].Default = value
		}
	}
	return all
}

// pemFile is the connect.Option.File function for options that hold either the name of a PEM file or PEM data. It
// returns the file name, or "" if the value is PEM data.
func pemFile(value string) string {
	if strings.HasPrefix(strings.TrimSpace(value), "-----BEGIN") {
		return ""
	}
	return value
}

func checkPolicy(class string) error {
	switch class[strings.LastIndexByte(class, '.')+1:] {
	case "DefaultReplicationPolicy", "IdentityReplicationPolicy":
		return nil
	}
	return errors.New("use DefaultReplicationPolicy or IdentityReplicationPolicy")
}

func atLeastOne(text string) error {
	if (connect.Config{"": text}).Int("") < 1 {
		return errors.New("it must be at least 1")
	}
	return nil
}

func checkTokenURL(value string) error {
	if value != "" && kit.TokenFile(value) == "" {
		return errors.New("use file:///PATH")
	}
	return nil
}
