package web

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

const (
	// reportedKey is the cluster-wide config in which the nodes record which problems they have already reported.
	reportedKey = "notify.reported"
	// notifyInterval is how often a node looks for something to report. The interval doubles after each error, up to
	// maxNotifyInterval.
	notifyInterval, maxNotifyInterval = 500 * time.Millisecond, 30 * time.Second
)

// checkWebhook returns an error if the webhook's URL is set but invalid. The error omits the URL, which is a secret.
func checkWebhook(l config.Layers) error {
	text := l.String("notify.webhook.url")
	if u, err := url.Parse(text); text != "" && (err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
		return errors.New("invalid notify.webhook.url: use a URL that starts with https:// or http://")
	}
	return nil
}

// notify reports critical problems to the webhook until the node stops.
func (c *webConsole) notify(ctx context.Context, l config.Layers) {
	n := &monitor.Notifier{URL: l.String("notify.webhook.url"), Cluster: c.name,
		Delay: time.Duration(l.Int("notify.delay.ms")) * time.Millisecond,
		Load:  func() string { return c.Config(reportedKey) },
		Store: c.storeReported}
	pauses := backoff.New(2*notifyInterval, maxNotifyInterval)
	for wait := notifyInterval; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		if err := c.notifyOnce(ctx, n); err == nil {
			wait = notifyInterval
			pauses.Reset()
		} else if wait = pauses.Next(); ctx.Err() == nil {
			c.logger.Warn("notifications are delayed; retrying", "error", err)
		}
	}
}

// storeReported sets reportedKey for all brokers.
func (c *webConsole) storeReported(ctx context.Context, text string) error {
	client, err := c.connect.As(monitor.ClientID)()
	if err != nil {
		return err
	}
	defer client.Close()
	changes := []admin.ConfigChange{{Key: reportedKey, Value: &text}}
	return admin.New(client, 30*time.Second).AlterConfigs(ctx, admin.AllBrokers, changes, false)
}

// notifyOnce reports problems if this node is the active controller. If there is no controller, the running node with
// the lowest id reports them.
func (c *webConsole) notifyOnce(ctx context.Context, n *monitor.Notifier) error {
	quorum := c.node.Quorum()
	if !quorum.Leads && quorum.LeaderNode != kafka.NoNode {
		return n.Pause(ctx)
	}
	v, err := c.monitor.View(ctx)
	if err != nil {
		return err
	}
	if !quorum.Leads && v.Failure == "" && slices.ContainsFunc(v.Nodes, func(other diagnose.Node) bool {
		return other.Up() && other.ID < int32(c.node.ID())
	}) {
		return n.Pause(ctx)
	}
	return n.Observe(ctx, &v.Snapshot, c.problems(v))
}
