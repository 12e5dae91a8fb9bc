package admin

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// ControlBackup carries out a command, and returns the state after it. It calls progress while it waits, and gives up if
// the cluster has reported an error for the duration of patience.
func (c *BackupClient) ControlBackup(ctx context.Context, command wire.BackupCommand, patience time.Duration, progress func(wire.BackupStatus)) (wire.BackupStatus, error) {
	outcome, err := c.controlBackup(ctx, command, patience, progress)
	return backupStatus(outcome), err
}

// ResumeCluster carries out a wire.ResumeCluster command. It also returns the differences when they make it fail.
func (c *BackupClient) ResumeCluster(ctx context.Context, command wire.BackupCommand, patience time.Duration) (
	wire.BackupStatus, []wire.Difference, error,
) {
	outcome, err := c.controlBackup(ctx, command, patience, func(wire.BackupStatus) {})
	return backupStatus(outcome), outcome.Differences, err
}

func (c *BackupClient) controlBackup(ctx context.Context, command wire.BackupCommand, patience time.Duration, progress func(wire.BackupStatus)) (
	wire.Outcome, error,
) {
	command.Ticket = rand.Uint64()
	return control(ctx, c.nodes, backupCommand, command, patience, func(o wire.Outcome) string {
		progress(backupStatus(o))
		return backupStatus(o).Error
	})
}

func backupStatus(o wire.Outcome) wire.BackupStatus { return *cmp.Or(o.Backup, new(wire.BackupStatus)) }

// Backup returns the state of the cluster's backup.
func (c *BackupClient) Backup(ctx context.Context) (status wire.BackupStatus, err error) {
	brokers, err := c.nodes.probed(ctx)
	for _, b := range brokers {
		if own := b.Health.Backup; own != nil && (own.Controller || !status.Controller && own.Newest >= status.Newest) {
			status = *own
		}
	}
	if err == nil && !status.Controller && status.StartedAt != 0 && status.Error == "" && !c.controllerAmong(ctx, brokers) {
		status.Error = "the active controller has not answered, so the newest restore points were not checked"
	}
	return status, err
}

// controllerAmong reports whether the active controller is one of the examined brokers.
func (c *BackupClient) controllerAmong(ctx context.Context, brokers []Broker) bool {
	q := c.nodes.Quorum(ctx)
	return q != nil && slices.ContainsFunc(brokers, func(b Broker) bool { return b.ID == q.Leader && b.Examined() })
}

// Bucket returns the bucket of the first node that reports one, or nil.
func (c *BackupClient) Bucket(ctx context.Context) (found *wire.BucketHealth, err error) {
	brokers, err := c.nodes.probed(ctx)
	for _, b := range brokers {
		found = cmp.Or(found, b.Health.Bucket)
	}
	return found, err
}

// AdoptBucket carries out a wire.AdoptBucket or wire.ForgetBucket command, and returns what it changes, which may be nothing.
func (c *BackupClient) AdoptBucket(ctx context.Context, command wire.BackupCommand, patience time.Duration) ([]string, error) {
	command.Ticket = rand.Uint64()
	outcome, err := control(ctx, c.nodes, backupCommand, command, patience, nil)
	return outcome.Messages, err
}
