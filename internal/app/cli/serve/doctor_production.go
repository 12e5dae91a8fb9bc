package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// production holds the facts that several checks need.
type production struct {
	admin *admin.Client
	view  *monitor.View
	// nodes and topics have the configs that could be read, and the errors say why others are missing.
	nodes, topics       []configured
	nodesErr, topicsErr error
}

// configured is a node or a topic.
type configured struct {
	name    string // such as "node 1"
	values  config.Static
	sources map[string]string // see admin.Config.Source
}

func (d *doctor) checkProduction(ctx context.Context) {
	if d.view.Failure != "" {
		d.skip("production", "the checklist", d.view.Failure)
		return
	}
	p := &production{admin: admin.New(d.client, d.Timeout), view: d.view}
	p.readConfigs(ctx, d.Timeout)
	for _, item := range productionChecks {
		limited, cancel := context.WithTimeout(ctx, d.Timeout)
		shortfall, err := item.check(p, limited)
		cancel()
		switch {
		case shortfall != "":
			d.add(item.name, "warning", "%s", shortfall)
		case err != nil:
			d.skip(item.name, "whether "+item.claim, admin.Reason(err))
		default:
			d.add(item.name, "ok", "%s", item.claim)
		}
	}
}

func (p *production) readConfigs(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, n := range p.view.Nodes {
		if !n.Up() {
			p.nodesErr = fmt.Errorf("node %d does not answer", n.ID)
		} else if configs, err := p.admin.Configs(ctx, admin.BrokerResource(n.ID)); err != nil {
			p.nodesErr = fmt.Errorf("cannot read the configs of node %d: %v", n.ID, err)
		} else {
			p.nodes = append(p.nodes, newConfigured(fmt.Sprint("node ", n.ID), configs))
		}
	}
	if others := p.view.OnOtherListeners; len(others) > 0 {
		p.nodesErr = fmt.Errorf("node %d does not have the listener that you are connected to", others[0])
	}
	var topics []admin.Resource
	for _, t := range p.view.Topics {
		topics = append(topics, admin.TopicResource(t.Name))
	}
	err := p.admin.EachConfigs(ctx, topics, func(r admin.Resource, configs []admin.Config, err error) {
		if err != nil {
			p.topicsErr = errors.New(admin.ConfigsReason(err))
			return
		}
		p.topics = append(p.topics, newConfigured(r.String(), configs))
	})
	p.topicsErr = cmp.Or(err, p.topicsErr, p.hiddenTopics())
}

// hiddenValue stands for a value that is set, but that the node does not show.
const hiddenValue = "(hidden)"

func newConfigured(name string, configs []admin.Config) configured {
	values, sources := config.Static{}, map[string]string{}
	for _, c := range configs {
		sources[c.Key] = c.Source
		if c.Value != nil {
			values[c.Key] = *c.Value
		} else if c.Source != "default" {
			values[c.Key] = hiddenValue
		}
	}
	return configured{name, values, sources}
}

// unchecked returns why the view lacks any of some parts, or nil.
func (p *production) unchecked(parts ...diagnose.Part) error {
	if missing := p.view.NotChecked.Of(parts...); len(missing) > 0 {
		return errors.New(missing[0].Why)
	}
	return nil
}

// hiddenTopics returns why the view may lack topics. Only the nodes' lists of their logs reveal those that the user may not see.
func (p *production) hiddenTopics() error {
	return p.unchecked(diagnose.PartTopics, diagnose.PartHealth)
}

// where returns the names of the nodes or topics whose value for a key is risky.
func where(all []configured, key string, isRisky func(string) bool) (names []string) {
	for _, c := range all {
		if isRisky(c.values[key]) {
			names = append(names, c.name)
		}
	}
	return names
}

func isNot(safe string) func(string) bool {
	return func(value string) bool { return value != safe }
}

func isBelow(least int) func(string) bool {
	return func(value string) bool {
		n, err := strconv.Atoi(value)
		return err != nil || n < least
	}
}

// naming puts names into a sentence. It returns "" if there are none.
func naming(names []string, format string) string {
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf(format, diagnose.Names(names))
}

// setting checks the default for new topics, and then each topic. It names the command that sets the safe value.
func (p *production) setting(nodeKey, topicKey, safe string, isRisky func(string) bool, risk string) (string, error) {
	remedy := fmt.Sprintf("gregor topic alter TOPIC -c %s=%s", topicKey, safe)
	inTopics := naming(where(p.topics, topicKey, isRisky), "in %s, "+risk+". Run: "+remedy)
	return cmp.Or(p.nodeSetting(nodeKey, safe, isRisky, risk), inTopics), cmp.Or(p.nodesErr, p.topicsErr)
}

// nodeSetting checks a dynamic config of the nodes. It returns the risk with its remedy, or "".
func (p *production) nodeSetting(nodeKey, safe string, isRisky func(string) bool, risk string) string {
	for _, n := range p.nodes {
		if isRisky(n.values[nodeKey]) && n.sources[nodeKey] == "broker" {
			id := strings.TrimPrefix(n.name, "node ")
			return fmt.Sprintf("on %s, %s. Run: gregor config unset --broker %s %s", n.name, risk, id, nodeKey)
		}
	}
	if len(where(p.nodes, nodeKey, isRisky)) > 0 {
		return fmt.Sprintf("%s. Run: gregor config set --broker-defaults %s=%s", risk, nodeKey, safe)
	}
	return ""
}
