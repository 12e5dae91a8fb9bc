package serve

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// restoredTopic is the result of "gregor restore --topic".
type restoredTopic struct {
	Topic         string            `json:"topic"`
	Time          time.Time         `json:"time"`
	Groups        []string          `json:"groups"`
	SkippedGroups map[string]string `json:"skipped_groups"` // with the reason
}

func (r *restore) runTopic(s *command.Session, _ []string) error {
	bar := command.NewBar(s.Cmd.ErrOrStderr())
	snapshot, err := r.open(bar, s.Cmd.ErrOrStderr())
	if err != nil {
		return err
	}
	done := restoredTopic{cmp.Or(r.as, r.topic), snapshot.Cut.Time(), []string{}, map[string]string{}}
	created, err := r.createTopic(s, snapshot.Image, done.Topic)
	if errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("%w: choose another name with --as, and with --time a moment before the accident", err)
	} else if err != nil {
		return err
	}
	rest, err := snapshot.ReadTopic(r.topic, func(batches wire.Import) error {
		batches.Topic, batches.TopicID = done.Topic, created.ID
		return s.Admin.Import(s.Ctx, batches)
	})
	if bar.End(); err == nil {
		err = done.finish(s, rest, done.Topic == r.topic)
	}
	if err != nil {
		return explainLoss(fmt.Errorf("%w; delete the incomplete topic %s before you try again", err, done.Topic))
	}
	return s.Print(done, func(w *strings.Builder) error {
		fmt.Fprintf(w, "restored topic %s as of %s, with the offsets of %s\n", done.Topic, done.Time.Format(time.RFC3339), command.Plural(len(done.Groups), "group"))
		for _, group := range slices.Sorted(maps.Keys(done.SkippedGroups)) {
			fmt.Fprintf(w, "The offsets of group %s are not restored: %s\n", command.Cell(group), command.Cell(done.SkippedGroups[group]))
		}
		return nil
	})
}

func (r *restore) createTopic(s *command.Session, image *metadata.Image, name string) (admin.CreatedTopic, error) {
	old, configs := image.Topic(r.topic).Partitions, map[string]*string{}
	image.Configs(metadata.TopicResource, r.topic).All(func(key, value string) bool {
		configs[key] = &value
		return true
	})
	for _, pair := range r.set {
		key, value, ok := strings.Cut(pair, "=")
		if configs[key] = &value; !ok {
			return admin.CreatedTopic{}, command.WrongUsage("invalid --set %q: use KEY=VALUE", pair)
		}
	}
	configs[config.Restoring] = new("true")
	nodes, err := s.Admin.Addresses(s.Ctx)
	if err != nil {
		return admin.CreatedTopic{}, err
	}
	replicas := len(old[0].Replicas) - len(old[0].Removing)
	if len(nodes) < replicas {
		fmt.Fprintf(s.Cmd.ErrOrStderr(), "The topic had %d replicas, but gets only one for each running node.\n", replicas)
	}
	return s.Admin.CreateTopic(s.Ctx, admin.NewTopic{Name: name, Partitions: int32(len(old)), Replication: int16(min(replicas, len(nodes))), Configs: configs})
}

// finish sets the log starts and the groups' offsets, and opens the topic.
func (t *restoredTopic) finish(s *command.Session, rest backup.RestoredTopic, withGroups bool) error {
	var plan []admin.Trim
	for partition, start := range rest.Starts {
		plan = append(plan, admin.Trim{Topic: t.Topic, Partition: partition, After: start})
	}
	plan, err := s.Admin.Trim(s.Ctx, plan)
	if err != nil {
		return err
	}
	for _, p := range plan {
		if p.Error != "" {
			fmt.Fprintf(s.Cmd.ErrOrStderr(), "Partition %d may keep a few deleted records before offset %d: %s\n", p.Partition, p.After, p.Error)
		}
	}
	for _, group := range slices.Sorted(maps.Keys(rest.Offsets)) {
		commits, positions := map[admin.TopicPartition]admin.Commit{}, []byte(nil)
		for _, partition := range slices.Sorted(maps.Keys(rest.Offsets[group])) {
			o := rest.Offsets[group][partition]
			positions = fmt.Appendf(positions, " %s:%d=%d", t.Topic, partition, o.Offset)
			commits[admin.TopicPartition{Topic: t.Topic, Partition: partition}] = admin.Commit{Offset: o.Offset, Metadata: &o.Metadata}
		}
		if !withGroups || len(commits) == 0 {
			continue
		}
		if err := s.Admin.Commit(s.Ctx, group, commits); err != nil {
			t.SkippedGroups[group] = fmt.Sprintf("%v; its members may skip records, so stop them and reset it to%s", err, positions)
		} else {
			t.Groups = append(t.Groups, group)
		}
	}
	return s.Admin.AlterConfigs(s.Ctx, admin.TopicResource(t.Topic), []admin.ConfigChange{{Key: config.Restoring}}, false)
}
