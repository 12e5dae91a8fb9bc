package admin

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// ControlBackup carries out a command, and returns the state after it. It calls progress while it waits, and gives up if
// the cluster has reported an error for the duration of patience.
func (c *Client) ControlBackup(ctx context.Context, command wire.BackupCommand, patience time.Duration, progress func(wire.BackupStatus)) (wire.BackupStatus, error) {
	command.Ticket = rand.Uint64()
	for working := time.Now(); ; {
		outcome, err := c.backupCommand(ctx, command)
		status := *cmp.Or(outcome.Backup, new(wire.BackupStatus))
		switch problem := cmp.Or(outcome.Error, status.Error); {
		case err != nil || !outcome.Again && outcome.Error == "":
			return status, err
		case problem == "":
			working = time.Now()
		case !outcome.Again || time.Since(working) > patience:
			return status, errors.New(problem)
		}
		progress(status)
		select {
		case <-ctx.Done():
			return status, ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (c *Client) backupCommand(ctx context.Context, command wire.BackupCommand) (outcome wire.Outcome, err error) {
	cluster, err := c.brokers(ctx)
	request := kmsg.NewPtrAlterReplicaLogDirsRequest()
	wire.SetTag(&request.UnknownTags, wire.BackupTag, command)
	for _, b := range cluster.Brokers {
		if outcome, err = c.askTagged(ctx, b.ID, request, wire.BackupTag); err == nil {
			return outcome, nil
		}
	}
	return outcome, cmp.Or(err, errors.New("no node is running"))
}

func (c *Client) askTagged(ctx context.Context, node int32, request *kmsg.AlterReplicaLogDirsRequest, tag uint32) (outcome wire.Outcome, err error) {
	response, err := request.RequestWith(ctx, c.kafka.Broker(int(node)))
	if err == nil && !wire.Tag(&response.UnknownTags, tag, &outcome) {
		outcome.Error = "the node has refused the request: it needs a current version of Gregor, and the permission to alter the cluster"
	}
	return outcome, err
}

// Backup returns the state of the cluster's backup.
func (c *Client) Backup(ctx context.Context) (status wire.BackupStatus, err error) {
	brokers, err := c.probed(ctx)
	for _, b := range brokers {
		if own := b.Health.Backup; own != nil && (own.Controller || !status.Controller && own.Newest >= status.Newest) {
			status = *own
		}
	}
	return status, err
}
