package admin

// Brokers store any broker key, as Kafka does for plugins, and Gregor accepts Kafka's keys that it does not use. So a change
// that succeeds may do nothing. This file reads the configs back, and judges by how each broker describes them.

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

// ConfigCaveats checks changes that AlterConfigs has stored. For each key that has no effect somewhere, or whose effect it
// cannot check, it returns a clause that says so. Brokers that are down apply the changes when they start.
func (c *Client) ConfigCaveats(ctx context.Context, of Resource, changes []ConfigChange) map[string]string {
	changes = slices.DeleteFunc(slices.Clone(changes), func(change ConfigChange) bool { return !mayLackEffect(of, change) })
	caveats := map[string]string{}
	if len(changes) == 0 {
		return caveats
	}
	readings := c.readBack(ctx, of, changes)
	for _, change := range changes {
		var reasons []string
		places := map[string][]string{}
		for _, r := range readings {
			reason := r.caveat(of, change)
			if reason != "" && places[reason] == nil {
				reasons = append(reasons, reason)
			}
			places[reason] = append(places[reason], r.of.name)
		}
		for i, reason := range reasons {
			if len(places[reason]) < len(readings) {
				reasons[i] = fmt.Sprintf("on broker %s %s", strings.Join(places[reason], ", "), reason)
			}
		}
		caveats[change.Key] = strings.Join(reasons, "; ")
	}
	return caveats
}

// mayLackEffect reports whether a change needs a check. Brokers refuse unknown keys of topics and groups.
func mayLackEffect(of Resource, change ConfigChange) bool {
	if change.Value == nil {
		return false
	}
	var key *config.Key
	switch of.kind {
	case kmsg.ConfigResourceTypeBroker:
		return true
	case kmsg.ConfigResourceTypeTopic:
		key = config.TopicKey(change.Key)
	case kmsg.ConfigResourceTypeGroupConfig:
		key = config.GroupKey(change.Key)
	}
	return key != nil && key.Ignored
}

// configReading has the configs of one broker, topic or group.
type configReading struct {
	of      Resource
	configs map[string]Config
	err     error
}

func (c *Client) readBack(ctx context.Context, of Resource, changes []ConfigChange) []*configReading {
	ctx, cancel := context.WithTimeout(ctx, c.timeout/2)
	defer cancel()
	readings := []*configReading{{of: of}}
	if of == AllBrokers {
		cluster, err := c.Nodes.brokers(ctx)
		if err != nil {
			return []*configReading{{of: of, err: err}}
		}
		readings = nil
		for _, b := range cluster.Brokers {
			if !b.Fenced {
				readings = append(readings, &configReading{of: BrokerResource(b.ID)})
			}
		}
	}
	var all sync.WaitGroup
	for _, r := range readings {
		all.Go(func() { r.configs, r.err = c.awaitConfigs(ctx, r.of, changes) })
	}
	all.Wait()
	return readings
}

// awaitConfigs returns a resource's configs once it lists the changed keys. A broker lists some keys only after it has
// learned of the change. It may never list the keys that it does not know, so these are not waited for.
func (c *Client) awaitConfigs(ctx context.Context, of Resource, changes []ConfigChange) (map[string]Config, error) {
	for {
		entries, err := c.Configs(ctx, of)
		configs := map[string]Config{}
		for _, e := range entries {
			configs[e.Key] = e
		}
		isPending := func(change ConfigChange) bool {
			known := of.kind != kmsg.ConfigResourceTypeBroker || config.BrokerKey(change.Key) != nil
			return known && configs[change.Key].Key == ""
		}
		if err != nil || !slices.ContainsFunc(changes, isPending) {
			return configs, err
		}
		if err := pause(ctx); err != nil {
			return configs, fmt.Errorf("the broker does not list it: %w", err)
		}
	}
}

// caveat judges a change that was made to the resource changed.
func (r *configReading) caveat(changed Resource, change ConfigChange) string {
	entry, listed := r.configs[change.Key]
	if !listed && r.err != nil {
		return fmt.Sprintf("its effect was not checked: %v", r.err)
	}
	if reason := whyNoEffect(changed, change, entry); reason != "" {
		return "it has no effect: " + reason
	}
	return ""
}

func whyNoEffect(changed Resource, change ConfigChange, entry Config) string {
	if reason, ignored := strings.CutPrefix(entry.Doc, "Ignored: "); ignored {
		return strings.TrimSuffix(reason, ".")
	}
	if changed.kind != kmsg.ConfigResourceTypeBroker {
		return ""
	}
	key := config.StoredKey(change.Key)
	unknown := entry.Key == "" || entry.Type == "unknown"
	describedByGregor := entry.Doc == key.Doc
	switch {
	case unknown && change.Key == "root":
		return "the key for the log level is " + config.LogLevel
	case unknown && config.BrokerKey(change.Key) != nil:
		return "the broker's version does not know this key"
	case unknown && key.Type == config.Unknown:
		return "the broker itself does not know this key"
	case changed == AllBrokers && entry.Source == "broker":
		return "the broker has a value of its own"
	case change.Key == config.LoggedAddress && *change.Value != "":
		if _, err := netip.ParseAddr(*change.Value); err != nil {
			return "it is not an IP address"
		}
	case describedByGregor:
		return startedWith(entry).IgnoredChange(change.Key, *change.Value)
	}
	return ""
}

// startedWith returns the values of a config that the broker has started with.
func startedWith(entry Config) config.Static {
	static := config.Static{}
	for _, s := range entry.Synonyms {
		if s.Source == kmsg.ConfigSourceStaticBrokerConfig.String() && s.Value != nil {
			static[s.Key] = *s.Value
		}
	}
	return static
}
