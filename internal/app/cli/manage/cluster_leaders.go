package manage

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// electionInterval is the pause between two elections while replicas catch up.
const electionInterval = 500 * time.Millisecond

// restoreLeaders makes the preferred replicas the leaders. A node that has just restarted cannot lead before it has caught
// up, so restoreLeaders waits for that until the timeout. It says how many partitions keep another leader.
func restoreLeaders(s *command.Session) error {
	deadline := time.Now().Add(s.Flags.Timeout)
	for first := true; ; first = false {
		layout, err := s.Admin.Placement.Layout(s.Ctx)
		if err != nil {
			return err
		}
		var elections []admin.Election
		err = timedStep(s, func(s *command.Session) (err error) {
			elections, err = s.Admin.ElectLeaders(s.Ctx, nil, false)
			return err
		})
		failed := slices.DeleteFunc(elections, func(e admin.Election) bool { return e.Error == "" })
		if err != nil || len(failed) == 0 {
			return err
		}
		behind := preferredBehind(layout)
		if behind == 0 || time.Now().After(deadline) {
			s.Notice(`the preferred replica does not lead %s, such as %s-%d: %s; run "gregor partition elect" later`,
				command.Plural(len(failed), "partition"), failed[0].Topic, failed[0].Partition, failed[0].Error)
			return nil
		}
		if first {
			s.Notice("waiting for the preferred leaders of %s to catch up", command.Plural(behind, "partition"))
		}
		select {
		case <-time.After(electionInterval):
		case <-s.Ctx.Done():
			return s.Ctx.Err()
		}
	}
}

// preferredBehind counts the partitions whose preferred replica is on a running node, but not in sync with the leader.
func preferredBehind(layout *admin.Layout) (n int) {
	running := layout.BrokersWhere(func(b placement.Broker) bool { return !b.Down })
	for _, p := range layout.Partitions {
		canCatchUp := p.Leader >= 0 && !p.Moving() && slices.Contains(running, p.Replicas[0])
		if canCatchUp && !slices.Contains(p.InSync, p.Replicas[0]) {
			n++
		}
	}
	return n
}
