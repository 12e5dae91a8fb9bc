package serve

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"slices"
	"sort"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/buckets"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/base/timetext"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

type restore struct {
	command.Connection
	host.Restore
	from, cluster, keyFile, time, bucket string
	acceptLoss, ignoreDifferences        bool
	topic, as                            string
	set                                  []string

	source  backup.Source // set by open
	cuts    []backup.Cut  // likewise
	leftOut atomic.Int64  // how many losses --accept-loss has reported
}

// Restore returns the command "gregor restore".
func Restore() *cobra.Command {
	r := new(restore)
	cmd := r.LongCommand(&cobra.Command{
		Use:   "restore --from URL (--data-dir DIR | --topic TOPIC)",
		Short: "Restore a cluster or a topic from a backup",
		Long: `With --data-dir, the command makes the first node of a new cluster. With --topic, it adds a topic to a running
cluster. Offsets stay the same, and every transaction is whole or absent. The backup is not changed.

Before it adds a topic, the command compares its configs, schemas, groups, ACLs and quotas with those in the backup.
It stops at a difference that would skip, misread or delete records.

JSON fields: cluster, time, topics, tiered_objects, new_authority, admin_settings, node_settings, warnings; or topic,
time, groups, skipped_groups, differences, earlier_topic_time, incomplete.`,
		Example: `  gregor restore --from s3://backups/kafka --data-dir ./data
  gregor restore --from s3://backups/kafka --topic orders --as orders-before`,
		Args: command.NoArguments,
	}, r.runTopic)
	connected := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch err := r.CheckOutput(); {
		case err != nil:
			return err
		case r.from == "" || (r.Dir == "") == (r.topic == ""):
			return command.WrongUsage("give the bucket with --from, and either a new --data-dir or a --topic")
		case r.time == "" && cmd.Flags().Changed("time"):
			return command.WrongUsage("--time is empty: give a time, or leave the flag out for the newest restore point")
		case r.topic == "" && (r.as != "" || r.set != nil):
			return command.WrongUsage("--as and --set need --topic")
		case r.topic == "":
			return r.run(cmd)
		case r.bucket+r.Authority+r.AdminPasswordFile != "":
			return command.WrongUsage("--bucket, --authority and --admin-password-file need --data-dir")
		case kafka.IsInternal(cmp.Or(r.as, r.topic)):
			return command.WrongUsage("an internal topic is restored with its cluster, or under another name")
		}
		return connected(cmd, args)
	}
	f := cmd.Flags()
	f.StringVar(&r.from, "from", "", "the `URL` that the cluster had as its --bucket")
	f.StringVar(&r.Dir, "data-dir", "", "the new data `DIR`")
	f.StringVar(&r.time, "time", "", "use the last restore point up to `TIME`, such as 2026-01-31T09:30Z or -1h")
	f.StringVar(&r.cluster, "cluster", "", "the cluster's `ID`, if several have used the bucket")
	f.StringVar(&r.keyFile, "bucket-key", "", "the `FILE` with the key of an encrypted bucket")
	f.StringVar(&r.bucket, "bucket", "", "the new cluster's bucket `URL` (default: --from)")
	f.StringVar(&r.Authority, "authority", "", "use the files ca.pem and ca.key in `DIR`")
	f.StringVar(&r.AdminPasswordFile, "admin-password-file", "", "give the admin the password in `FILE`")
	f.StringVar(&r.topic, "topic", "", "restore only `TOPIC`, as it last was")
	f.StringVar(&r.as, "as", "", "give the topic another `NAME`")
	f.StringArrayVar(&r.set, "set", nil, "change a config of the topic, as `KEY=VALUE`")
	f.BoolVar(&r.acceptLoss, "accept-loss", false, "leave out missing and corrupt objects")
	f.BoolVar(&r.ignoreDifferences, command.IgnoreDifferences, false, "restore a topic although records would be skipped, misread or deleted")
	r.Flags(cmd, f)
	return cmd
}

func (r *restore) run(cmd *cobra.Command) error {
	bar := command.NewBar(cmd.ErrOrStderr())
	snapshot, err := r.open(bar, cmd.ErrOrStderr())
	if err == nil && r.bucket != "" && r.bucket != r.from {
		r.Target, err = buckets.Open(r.bucket)
	}
	if err != nil {
		return err
	}
	r.Bucket = cmp.Or(r.bucket, r.from)
	announceCopies(cmd.ErrOrStderr(), snapshot)
	done, err := r.Run(snapshot)
	if bar.End(); err != nil {
		return explainLoss(err)
	}
	done.Warnings = append(done.Warnings, r.caveats(snapshot)...)
	return command.PrintResult(cmd, r.Output, done, func(w *strings.Builder) error {
		start := []string{"start", "--data-dir", r.Dir, "--bucket", r.Bucket}
		if r.keyFile != "" {
			start = append(start, "--bucket-key", r.keyFile)
		}
		for _, key := range slices.Sorted(maps.Keys(done.NodeSettings)) {
			start = append(start, "--set", key+"="+done.NodeSettings[key])
		}
		fmt.Fprintf(w, "restored %s as of %s into the new cluster %s\n", command.Plural(done.Topics, "topic"), timetext.Format(done.Time), done.Cluster)
		for _, warning := range done.Warnings {
			fmt.Fprintln(w, command.Cell(warning))
		}
		if done.NewAuthority {
			fmt.Fprintln(w, "The cluster has a new certificate authority, which its clients must trust.")
		}
		if done.AdminSettings != "" {
			fmt.Fprintf(w, "The admin's new password is in %s.\n", done.AdminSettings)
		}
		fmt.Fprintf(w, "Start the node, let the others join, and then resume:\n  %s\n  gregor backup resume\n", diagnose.Command(start...))
		return nil
	})
}

// announceCopies says how much a cluster's restore copies, unless that is over in a moment.
func announceCopies(messages io.Writer, snapshot *backup.Snapshot) {
	const largeLogs = 100 << 20
	logs, tiered := snapshot.Sizes()
	if tiered == 0 && logs < largeLogs {
		return
	}
	fmt.Fprintf(messages, "Copying %s to the disk, and %s with %s to the new cluster's part of the bucket.\n",
		bytesize.Format(logs), command.Plural(snapshot.Image.ObjectCount(), "tiered object"), bytesize.Format(tiered))
	fmt.Fprintln(messages, "If this is interrupted, repeat the command to continue.")
}

// clockSkew is how far --time may lie in the future.
const clockSkew = 5 * time.Minute

// open opens the cut that the flags choose.
func (r *restore) open(bar *command.Bar, messages io.Writer) (_ *backup.Snapshot, err error) {
	source := newSource(bar)
	if lost := log.New(messages, "left out: ", 0); r.acceptLoss {
		source.Lost = func(err error) {
			r.leftOut.Add(1)
			lost.Print(err)
		}
	}
	until, err := timetext.ParseMoment(r.time, time.Now())
	if err != nil && r.time != "" {
		return nil, command.WrongUsage("--time: %v", err)
	}
	if source.Store, err = buckets.Open(r.from); err == nil {
		source.Key, err = buckets.ReadKey(r.keyFile)
	}
	if err != nil {
		return nil, command.UsageError{Err: err}
	}
	cuts, err := r.findCuts(&source)
	if err != nil {
		return nil, err
	}
	n := sort.Search(len(cuts), func(i int) bool { return r.time != "" && cuts[i].Time().After(until) })
	if n == 0 {
		return nil, fmt.Errorf("the backup goes back only to %s", timetext.Format(cuts[0].Time()))
	}
	if newest := cuts[len(cuts)-1].Time(); time.Until(until) > clockSkew && until.After(newest) { // as with a wrong time zone
		return nil, command.WrongUsage("--time %s is in the future: give an earlier one, or leave the flag out for the newest restore point, %s",
			timetext.Format(until), timetext.Format(newest))
	}
	source.Retry = patiently // only now, so that a wrong address or password fails at once
	r.source, r.cuts = source, cuts
	if r.topic != "" {
		return source.OpenLastWith(cuts[:n], r.topic)
	}
	return source.Open(cuts[n-1])
}

// findCuts sets the source's cluster, and returns at least one cut.
func (r *restore) findCuts(source *backup.Source) (cuts []backup.Cut, err error) {
	ids, found := []string{r.cluster}, []string(nil)
	if r.cluster == "" {
		ids, err = backup.Clusters(source.Store)
	}
	for i := 0; i < len(ids) && err == nil; i++ {
		var own []backup.Cut
		if own, err = (backup.Source{Home: bucket.Home{Store: source.Store, Cluster: ids[i]}}).Cuts(); len(own) > 0 {
			source.Cluster, cuts = ids[i], own
			found = append(found, fmt.Sprintf("%s (last changed %s)", ids[i], timetext.Format(own[len(own)-1].Time())))
		}
	}
	switch {
	case err == nil && len(found) == 0:
		err = fmt.Errorf("%s has no backup that can be restored: check the URL and --cluster", r.from)
	case err == nil && len(found) > 1:
		err = fmt.Errorf("several clusters have a backup there; choose one with --cluster: %s", strings.Join(found, ", "))
	}
	return cuts, err
}

func explainLoss(err error) error {
	if bucket.IsPermanent(err) {
		return fmt.Errorf("%w, with an earlier --time, or with --accept-loss, which may split transactions", err)
	}
	return err
}

// readAheadBytes is the budget of a command that reads a backup.
const readAheadBytes = 128 << 20

func newSource(bar *command.Bar) backup.Source {
	return backup.Source{Home: bucket.Home{Budget: bucket.NewBudget(readAheadBytes)}, Progress: bar.Show}
}

// patiently tries for about a minute, so that a short outage does not end a long restore.
func patiently(attempt func() error) error {
	pauses := backoff.New(250*time.Millisecond, 30*time.Second)
	for waited := time.Duration(0); ; { // without the attempts' own time, which can be long for a large object
		if err := attempt(); err == nil || bucket.IsPermanent(err) || errors.Is(err, metadata.ErrNewer) || waited > time.Minute {
			return err
		}
		pause := pauses.Next()
		time.Sleep(pause)
		waited += pause
	}
}
