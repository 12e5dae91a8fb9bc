package mirror

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

// naming determines topic names on the target, like a MirrorMaker replication policy.
type naming struct {
	sourceAlias, targetAlias string
	separator                string
	identity                 bool // topics keep their names
	heartbeats               bool // heartbeat topics are always mirrored, and prefixed with the source alias
}

func newNaming(config connect.Config) naming {
	n := naming{
		sourceAlias: config[sourceAliasOption], targetAlias: config[targetAliasOption], separator: config["replication.policy.separator"],
		identity: strings.HasSuffix(config[policyOption], "IdentityReplicationPolicy"), heartbeats: config.Bool("heartbeats.replication.enabled"),
	}
	if n.sourceAlias == "" {
		n.sourceAlias = config["name"]
	}
	return n
}

// remote returns the name that a source topic has on the target.
func (n naming) remote(topic string) string {
	if n.identity && !n.hasHeartbeats(topic) {
		return topic
	}
	return n.sourceAlias + n.separator + topic
}

func (n naming) hasHeartbeats(topic string) bool {
	return n.heartbeats && (topic == heartbeatsTopic || strings.HasSuffix(topic, n.separator+heartbeatsTopic))
}

// fromTarget reports whether a topic's name shows that it was mirrored from the target, possibly by way of other
// clusters.
func (n naming) fromTarget(topic string) bool {
	if n.identity && !n.hasHeartbeats(topic) {
		return false
	}
	aliases := strings.Split(topic, n.separator)
	return slices.Contains(aliases[:len(aliases)-1], n.targetAlias)
}

// isInternal reports whether a topic is an internal topic of Kafka or MirrorMaker.
func (n naming) isInternal(topic string) bool {
	return strings.HasPrefix(topic, "__") || strings.HasPrefix(topic, ".") || strings.HasPrefix(topic, "mm2") && strings.HasSuffix(topic, n.separator+"internal") ||
		strings.HasSuffix(topic, n.separator+"checkpoints"+n.separator+"internal")
}

func (n naming) checkpointsTopic() string {
	return n.sourceAlias + n.separator + "checkpoints" + n.separator + "internal"
}

// syncsTopic returns the name of the offset syncs topic. The topic is stored on either the source or the target
// cluster, and its name contains the alias of the other cluster.
func (n naming) syncsTopic(onSource bool) string {
	other := n.sourceAlias
	if onSource {
		other = n.targetAlias
	}
	return "mm2-offset-syncs" + n.separator + other + n.separator + "internal"
}

// filter selects topics, groups or configs by name.
type filter struct{ include, exclude *regexp.Regexp }

func newFilter(include, exclude []string) (f filter, err error) {
	if f.include, err = anyOf(include); err == nil {
		f.exclude, err = anyOf(exclude)
	}
	return f, err
}

func (f filter) matches(name string) bool {
	return f.include.MatchString(name) && !f.exclude.MatchString(name)
}

// anyOf returns a regular expression that matches a name if any of the patterns matches the whole name.
func anyOf(patterns []string) (*regexp.Regexp, error) {
	if len(patterns) == 0 {
		return regexp.Compile(`$.`) // no name matches
	}
	return regexp.Compile("^(?:" + strings.Join(patterns, "|") + ")$")
}

// checkPatterns checks an option with a list of names and regular expressions.
func checkPatterns(list string) error {
	if _, err := anyOf((connect.Config{"": list}).List("")); err != nil {
		return fmt.Errorf("use names or regular expressions, separated by commas: %w", err)
	}
	return nil
}
