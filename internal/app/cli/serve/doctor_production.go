package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// productionChecks are the items of docs/start/production.md that a program can check. A check returns what falls short,
// with a remedy, or "". An error means that more may fall short.
var productionChecks = []struct {
	name, claim string
	check       func(*production, context.Context) (shortfall string, err error)
}{
	{"quorum", "at least three nodes vote", (*production).quorum},
	{"racks", "the nodes are in at least three racks", (*production).racks},
	{"replicas", "every topic has at least three replicas", (*production).replicas},
	{"in-sync", "acks=all needs at least two replicas", (*production).inSync},
	{"acks", "acks=all waits for the disk", (*production).durability},
	{"elections", "only replicas with all records can lead", (*production).elections},
	{"auto-create", "a mistyped name creates no topic", (*production).autoCreate},
	{"logins", "all listeners require TLS and a login", (*production).logins},
	{"permissions", "clients may do only what they are allowed to", (*production).permissions},
	{"backup", "the backup runs and has a moment to restore", (*production).backup},
	{"trash", "the trash is on", (*production).trash},
}

// minCopies is the number of voters, racks or replicas with which one can fail while two remain.
const minCopies = 3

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
	name   string // such as "node 1"
	values config.Static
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
			p.nodesErr = fmt.Errorf("node %d is down", n.ID)
		} else if configs, err := p.admin.Configs(ctx, admin.BrokerResource(n.ID)); err != nil {
			p.nodesErr = fmt.Errorf("cannot read the configs of node %d: %v", n.ID, err)
		} else {
			p.nodes = append(p.nodes, configured{fmt.Sprint("node ", n.ID), staticOf(configs)})
		}
	}
	if others := p.view.OnOtherListeners; len(others) > 0 {
		p.nodesErr = fmt.Errorf("node %d does not have the listener that you are connected to", others[0])
	}
	var topics []admin.Resource
	for _, t := range p.view.Topics {
		if !t.Internal {
			topics = append(topics, admin.TopicResource(t.Name))
		}
	}
	err := p.admin.EachConfigs(ctx, topics, func(r admin.Resource, configs []admin.Config, err error) {
		if err != nil {
			p.topicsErr = errors.New(admin.ConfigsReason(err))
			return
		}
		p.topics = append(p.topics, configured{r.String(), staticOf(configs)})
	})
	p.topicsErr = cmp.Or(err, p.topicsErr, p.hiddenTopics())
}

// hiddenValue stands for a value that is set, but that the node does not show.
const hiddenValue = "(hidden)"

func staticOf(configs []admin.Config) config.Static {
	values := config.Static{}
	for _, c := range configs {
		if c.Value != nil {
			values[c.Key] = *c.Value
		} else if c.Source != "default" {
			values[c.Key] = hiddenValue
		}
	}
	return values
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

// naming puts names into a sentence. It returns "" if there are none.
func naming(names []string, format string) string {
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf(format, diagnose.Names(names))
}

// setting checks the default for new topics, and then each topic. It names the command that sets the safe value.
func (p *production) setting(nodeKey, topicKey, safe string, isRisky func(string) bool, risk string) (string, error) {
	err := cmp.Or(p.nodesErr, p.topicsErr)
	if len(where(p.nodes, nodeKey, isRisky)) > 0 {
		return fmt.Sprintf("%s. Run: gregor config set --broker-defaults %s=%s", risk, nodeKey, safe), err
	}
	remedy := fmt.Sprintf("gregor topic alter TOPIC -c %s=%s", topicKey, safe)
	return naming(where(p.topics, topicKey, isRisky), "in %s, "+risk+". Run: "+remedy), err
}

func (p *production) quorum(context.Context) (string, error) {
	switch voters := len(p.view.Voters); {
	case voters == 0:
		return "", cmp.Or(p.unchecked(diagnose.PartQuorum), errors.New("the cluster does not list its voters"))
	case voters < minCopies:
		return "the quorum has " + diagnose.Count(voters, "voter") + ", so one failure stops it. Run at least three nodes", nil
	}
	return "", nil
}

func (p *production) racks(context.Context) (string, error) {
	racks := map[string]bool{}
	var without []string
	for _, n := range p.view.Nodes {
		if n.Unlisted {
			return "", fmt.Errorf("the cluster does not list node %d", n.ID)
		}
		if n.Rack == "" {
			without = append(without, fmt.Sprint("node ", n.ID))
		}
		racks[n.Rack] = true
	}
	if len(without) == 0 && len(racks) < minCopies {
		return "the nodes are in " + diagnose.Count(len(racks), "rack") + ". Use three, so that any one can fail", nil
	}
	return naming(without, "no rack is set on %s. Start each node with --set broker.rack=ZONE"), nil
}

func (p *production) replicas(context.Context) (string, error) {
	hasFew := func(p diagnose.Partition) bool { return len(p.Replicas) < minCopies }
	var names []string
	for _, t := range p.view.Topics {
		if !t.Internal && slices.ContainsFunc(t.Partitions, hasFew) {
			names = append(names, t.Name)
		}
	}
	return naming(names, "there are fewer than three replicas of %s. Run: gregor topic alter TOPIC -r 3"), p.hiddenTopics()
}

func (p *production) inSync(context.Context) (string, error) {
	const key = "min.insync.replicas"
	isLow := func(value string) bool {
		n, err := strconv.Atoi(value)
		return err != nil || n < 2
	}
	return p.setting(key, key, "2", isLow, "one replica alone can acknowledge a record")
}

func (p *production) durability(context.Context) (string, error) {
	return p.setting("log.ack.durability", "ack.durability", "disk", isNot("disk"), "a power failure can lose acknowledged records")
}

func (p *production) elections(context.Context) (string, error) {
	const key = "unclean.leader.election.enable"
	return p.setting(key, key, "false", isNot("false"), "a replica that lacks records can become the leader")
}

func (p *production) autoCreate(context.Context) (string, error) {
	if len(where(p.nodes, "auto.create.topics.enable", isNot("false"))) > 0 {
		return "a mistyped name creates a topic. Start each node with --set auto.create.topics.enable=false", nil
	}
	return "", p.nodesErr
}

func (p *production) logins(ctx context.Context) (string, error) {
	const format = "clients can reach %s without TLS or without a login. See \"gregor cluster secure --help\""
	var names []string
	for _, n := range p.nodes {
		listeners, err := setup.Listeners(config.Layers{Static: n.values.Layer()})
		if err != nil {
			return "", err
		}
		if slices.ContainsFunc(listeners, n.isOpen) {
			names = append(names, n.name)
		}
	}
	if len(names) > 0 {
		return naming(names, format), nil
	}
	// A cluster that is being secured has secure listeners, and still accepts plaintext on them.
	var addresses []string
	for _, n := range p.view.Nodes {
		if n.Up() {
			addresses = append(addresses, n.Address)
		}
	}
	open, err := admin.OpenAddresses(ctx, addresses)
	return naming(open, format), cmp.Or(p.nodesErr, err)
}

func (node configured) isOpen(l setup.Listener) bool {
	needsLogin := setup.UsesSASL(l.Protocol) || node.values.ForListener(l.Name)["ssl.client.auth"] == "required"
	return !setup.UsesTLS(l.Protocol) || !needsLogin
}

func (p *production) permissions(context.Context) (string, error) {
	unguarded := where(p.nodes, "authorizer.class.name", func(class string) bool { return class == "" })
	if len(unguarded) > 0 {
		return naming(unguarded, "every client may do anything on %s. Secure the cluster, or set authorizer.class.name"), nil
	}
	// As in Kafka, a node lists this key only if it is set, and may hide the value.
	lenient := where(p.nodes, "allow.everyone.if.no.acl.found", func(value string) bool { return value != "" && value != "false" })
	return naming(lenient, "allow.everyone.if.no.acl.found is set on %s. Remove it, so that what has no ACL stays closed"), p.nodesErr
}

func (p *production) backup(ctx context.Context) (string, error) {
	status, err := p.admin.Backups.Backup(ctx)
	switch {
	case err != nil:
		return "", err
	case !status.Running:
		return "the backup is off. Start each node with --bucket URL, and run: gregor backup start", nil
	case status.Error != "":
		return "the backup has a problem: " + status.Error + ". See \"gregor backup status\"", nil
	case status.Newest == 0:
		return "the backup has nothing to restore yet. Run: gregor backup now", nil
	}
	return "", nil
}

func (p *production) trash(ctx context.Context) (string, error) {
	list, err := p.admin.Trash.List(ctx, wire.TrashQuery{})
	if err == nil && list.RetentionMs == 0 {
		return "the trash is off. Run: gregor config set --broker-defaults trash.retention.ms=86400000", nil
	}
	return "", err
}
