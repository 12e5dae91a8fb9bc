package serve

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/buckets"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/base/timetext"
	"github.com/gregorhq/gregor/internal/broker/backup"
)

// A step that is younger than freshStep may still be under way, so the command waits up to stateWait for its state.
const (
	freshStep = 2 * time.Minute
	stateWait = 3 * time.Second
)

const damageAdvice = `While the cluster runs, delete the corrupt objects. At its next sweep, it uploads tiered ones again if it still
has their records, and copies everything again if the last restore point lacks another object. To restore without them, use
an earlier --time or --accept-loss.
`

type verify struct {
	command.Connection
	from, cluster, keyFile string
	all, requireCurrent    bool
	asked                  bool   // the cluster has given the bucket
	stale                  string // why the backup may lack that cluster's newest records
	lastState              string // as the cluster knows it; empty with --from
}

// verification is the output of "gregor backup verify".
type verification struct {
	Cluster string    `json:"cluster"`
	Intact  bool      `json:"intact"`
	Moments int       `json:"moments"`
	Oldest  time.Time `json:"oldest,omitzero"`
	Newest  time.Time `json:"newest,omitzero"`
	Objects int64     `json:"objects"`
	Bytes   int64     `json:"bytes"`
	Damaged []string  `json:"damaged"`
	More    int       `json:"more_damaged,omitempty"`
	// Current says whether the backup runs and keeps up. It is nil if the cluster was not asked.
	Current *bool `json:"current,omitempty"`

	skipped int // the earlier moments that were not read
}

// BackupVerify returns the command "gregor backup verify".
func BackupVerify() *cobra.Command {
	v := new(verify)
	cmd := v.LongCommand(&cobra.Command{
		Use:   "verify [--from URL]",
		Short: "Read all that a restore needs, and name what is corrupt",
		Long: `The command reads the bucket from this machine, and writes nothing. Without --from, it asks the cluster for the
bucket's URL. It exits with 1 if an object is missing or corrupt, or cannot be checked. It warns if the backup is off or
behind; for a scheduled check, add --require-current.

JSON fields: cluster, intact, current (absent with --from), moments, oldest, newest, objects, bytes, damaged, more_damaged.`,
		Example: "  gregor backup verify\n  gregor backup verify --from s3://backups/kafka --all",
		Args:    command.NoArguments,
	}, v.runConnected)
	connected := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch err := v.CheckOutput(); {
		case err != nil:
			return err
		case v.from != "" && v.requireCurrent:
			return command.WrongUsage("--require-current asks the cluster: leave out --from")
		case v.from != "":
			return v.run(cmd)
		case cmd.Flags().Changed("from") || v.cluster != "":
			return command.WrongUsage("give the bucket's URL with --from, or leave out --from and --cluster")
		}
		return connected(cmd, args)
	}
	f := cmd.Flags()
	f.StringVar(&v.from, "from", "", "read the bucket at `URL`, without a cluster")
	f.StringVar(&v.cluster, "cluster", "", "the cluster's `ID`, if several have used the bucket")
	f.StringVar(&v.keyFile, "bucket-key", "", "the `FILE` with the key of an encrypted bucket")
	f.BoolVar(&v.all, "all", false, "check every restore point, not only the last")
	f.BoolVar(&v.requireCurrent, "require-current", false, "exit with 1 if the backup is off or behind")
	v.Flags(cmd, f)
	return cmd
}

func (v *verify) runConnected(s *command.Session, _ []string) error {
	status, err := s.Admin.Backups.Backup(s.Ctx)
	if err != nil {
		return err
	}
	health, err := s.Admin.Backups.Bucket(s.Ctx)
	switch {
	case err != nil:
		return err
	case health == nil || status.Newest == 0:
		return errors.New("the cluster has no restore point: see \"gregor backup status\", or give a bucket with --from")
	case health.Encrypted && v.keyFile == "":
		return command.WrongUsage("the cluster's objects are encrypted: give their key with --bucket-key")
	}
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{}
	described, err := request.RequestWith(s.Ctx, s.Client)
	if err != nil {
		return err
	}
	if described.ClusterID == nil {
		return errors.New("the cluster does not tell its id: use --from")
	}
	v.from, v.cluster, v.lastState = health.URL, *described.ClusterID, status.LastState
	v.asked, v.stale = true, staleness(status, time.Now())
	err = v.run(s.Cmd)
	switch {
	case v.stale == "":
	case v.requireCurrent:
		return errors.Join(err, errors.New(v.stale))
	default:
		s.Notice("warning: %s", v.stale)
	}
	return err
}

func (v *verify) run(cmd *cobra.Command) (err error) {
	bar := command.NewBar(cmd.ErrOrStderr())
	source := newSource(bar)
	if source.Store, err = buckets.Open(v.from); err == nil {
		source.Key, err = buckets.ReadKey(v.keyFile)
	}
	if err != nil {
		return command.UsageError{Err: err}
	}
	cuts, err := (&restore{from: v.from, cluster: v.cluster}).findCuts(&source)
	if err != nil {
		return err
	}
	moments := len(cuts)
	if !v.all {
		cuts = cuts[len(cuts)-1:]
	}
	source.Retry = patiently
	result, err := v.check(source, cuts)
	if bar.End(); err != nil {
		return fmt.Errorf("the backup could not be checked: %w", err)
	}
	result.skipped = moments - len(cuts)
	if v.asked {
		result.Current = new(v.stale == "")
	}
	if err := command.PrintResult(cmd, v.Output, result, result.write); err != nil || result.Intact {
		return err
	}
	return errors.New("the backup is corrupt")
}

func (v *verify) check(source backup.Source, cuts []backup.Cut) (verification, error) {
	last := cuts[len(cuts)-1]
	verdict, err := source.Verify(cuts)
	result := verification{Cluster: source.Cluster, Moments: len(cuts), Oldest: cuts[0].Time(), Newest: last.Time(),
		Objects: verdict.Objects, Bytes: verdict.Bytes, Damaged: append([]string{}, verdict.Damaged...), More: verdict.More}
	if err != nil {
		return result, err
	}
	if err = v.checkEnd(source, last); bucket.IsPermanent(err) {
		result.Damaged, err = append(result.Damaged, err.Error()), nil
	}
	result.Intact = len(result.Damaged) == 0
	return result, err
}

// checkEnd looks for the loss of the last state, after which a restore would quietly choose an earlier moment.
func (v *verify) checkEnd(source backup.Source, last backup.Cut) error {
	if known, ok := backup.ParseCut(v.lastState); ok {
		if known.Number > last.Number {
			return source.Explain(v.lastState, bucket.ErrMissing)
		}
		return nil
	}
	first, err := source.CheckEnd()
	mayBeUnderWay := time.Since(first.Time()) < freshStep
	for end := time.Now().Add(stateWait); bucket.IsPermanent(err) && mayBeUnderWay && time.Now().Before(end); {
		time.Sleep(stateWait / 10)
		var step backup.Number
		if step, err = source.CheckEnd(); step > first {
			return nil // the backup has gone on
		}
	}
	if bucket.IsPermanent(err) {
		return fmt.Errorf("%w, or the cluster has stopped in the middle of the step at %s", err, timetext.Format(first.Time()))
	}
	return err
}

func (r verification) write(w *strings.Builder) error {
	moments := "the restore point " + timetext.Format(r.Newest)
	if r.Moments > 1 {
		moments = fmt.Sprintf("%d restore points from %s to %s", r.Moments, timetext.Format(r.Oldest), timetext.Format(r.Newest))
	}
	fmt.Fprintf(w, "read %s (%s) for %s\n", command.Plural(int(r.Objects), "object"), bytesize.Format(r.Bytes), moments)
	if r.Intact {
		w.WriteString("Nothing is missing or corrupt.\n")
		r.writeLimits(w)
		return nil
	}
	for _, finding := range r.Damaged {
		fmt.Fprintf(w, "  %s\n", command.Cell(finding))
	}
	if r.More > 0 {
		fmt.Fprintf(w, "  and %d more\n", r.More)
	}
	w.WriteString(damageAdvice)
	return nil
}

// writeLimits says what an intact result does not cover.
func (r verification) writeLimits(w *strings.Builder) {
	if r.skipped > 0 {
		fmt.Fprintf(w, "Not checked: %s; add --all.\n", command.Plural(r.skipped, "earlier restore point"))
	}
	switch {
	case r.Current == nil:
		w.WriteString("Not checked: whether the cluster has newer records; leave out --from.\n")
	case !*r.Current:
		w.WriteString("The backup is off or behind, so it lacks any newer records.\n")
	}
}
