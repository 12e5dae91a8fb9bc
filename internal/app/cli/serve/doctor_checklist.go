package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// productionChecks are the items of docs/start/production.md that a program can check. A check returns what falls short,
// with a remedy, or "". An error means that more may fall short.
var productionChecks = []struct {
	name, claim string
	check       func(*production, context.Context) (shortfall string, err error)
}{
	{"quorum", "at least three nodes vote", (*production).quorum},
	{"racks", "the nodes and each partition are in at least three racks", (*production).racks},
	{"replicas", "topics have at least three replicas", (*production).replicas},
	{"acks", "acks=all waits for the disk", (*production).durability},
	{"elections", "only replicas with all records can lead", (*production).elections},
	{"auto-create", "a mistyped name creates no topic", (*production).autoCreate},
	{"logins", "all listeners require TLS and authentication", (*production).logins},
	{"permissions", "clients may do only what they are allowed to", (*production).permissions},
	{"backup", "the backup runs and has a restore point", (*production).backup},
	{"trash", "the trash is on", (*production).trash},
}

// minCopies is the number of voters, racks or replicas with which one can fail while two remain.
const minCopies = 3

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
	if len(without) > 0 {
		return naming(without, "no rack is set on %s. Start each node with --set broker.rack=ZONE"), nil
	}
	if len(racks) < minCopies {
		return "the nodes are in " + diagnose.Count(len(racks), "rack") + ". Use three, so that any one can fail", nil
	}
	const format = "replicas of %s share a rack. Give each rack a node that is not drained, and see \"gregor partition moves\""
	return naming(p.topicsWith(p.isInFewRacks), format), p.hiddenTopics()
}

func (p *production) isInFewRacks(partition diagnose.Partition) bool {
	racks := map[string]bool{}
	for _, id := range partition.Replicas {
		if n := p.view.Node(id); n != nil {
			racks[n.Rack] = true
		}
	}
	return len(racks) < min(len(partition.Replicas), minCopies)
}

func (p *production) topicsWith(isRisky func(diagnose.Partition) bool) (names []string) {
	for _, t := range p.view.Topics {
		if slices.ContainsFunc(t.Partitions, isRisky) {
			names = append(names, t.Name)
		}
	}
	return names
}

func (p *production) replicas(context.Context) (string, error) {
	if len(p.view.Nodes)+len(p.view.OnOtherListeners) < minCopies {
		return "three replicas need three nodes. Add nodes with --join", nil
	}
	const key = "default.replication.factor"
	for _, n := range p.nodes {
		if n.sources[key] != "default" && isBelow(minCopies)(n.values[key]) {
			return "new topics get fewer than three replicas. Start " + n.name + " without " + key, nil
		}
	}
	names := p.topicsWith(func(p diagnose.Partition) bool { return len(p.Replicas) < minCopies })
	const format = "there are fewer than three replicas of %s. Run: gregor topic alter TOPIC -r 3"
	return naming(names, format), cmp.Or(p.hiddenTopics(), p.nodesErr)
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
	const format = "clients can reach %s without TLS or without authentication. See \"gregor cluster secure --help\""
	var names []string
	unknown := p.nodesErr
	for _, n := range p.nodes {
		listeners, err := setup.Listeners(config.Layers{Static: n.values.Layer()})
		if err != nil {
			return "", err
		}
		if slices.ContainsFunc(listeners, func(l setup.Listener) bool { return !setup.UsesTLS(l.Protocol) }) {
			names = append(names, n.name)
		}
		if slices.ContainsFunc(listeners, func(l setup.Listener) bool { return l.Protocol == setup.SSL }) {
			unknown = errors.New("nodes do not show a listener's own settings, so check that ssl.client.auth is required on each SSL listener")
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
	return naming(open, format), cmp.Or(unknown, err)
}

func (p *production) permissions(context.Context) (string, error) {
	unguarded := where(p.nodes, "authorizer.class.name", func(class string) bool { return class == "" })
	if len(unguarded) > 0 {
		return naming(unguarded, "every client may do anything on %s. Secure the cluster, or set authorizer.class.name"), nil
	}
	observes := func(mode string) bool { return mode == "observe" }
	const risk = "authorizer.mode is observe, so every user may do anything"
	if shortfall := p.nodeSetting("authorizer.mode", "enforce", observes, risk); shortfall != "" {
		return shortfall, nil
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
	var query wire.TrashQuery
	for _, t := range p.view.Topics {
		if !t.Internal {
			query.Topics = append(query.Topics, t.Name)
		}
	}
	list, err := p.admin.Trash.List(ctx, query)
	switch {
	case errors.Is(err, admin.ErrNoTrash):
		return err.Error(), nil
	case err != nil:
		return "", err
	case list.RetentionMs == 0:
		return "the trash is off. Run: gregor config set --broker-defaults trash.retention.ms=86400000", nil
	}
	for _, f := range list.Forecasts {
		if f.KeptMs == 0 {
			return "deleting " + f.Topic + " could not be undone: " + f.NotKept, nil
		}
		if f.Unchecked != "" {
			err = errors.New(f.Unchecked)
		}
	}
	return "", cmp.Or(err, p.hiddenTopics())
}
