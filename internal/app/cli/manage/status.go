package manage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// Status returns the command "gregor status".
func Status() *cobra.Command {
	c := &command.Connection{}
	cmd := c.Command(&cobra.Command{
		Use:   "status",
		Short: "Show the health of a cluster on one screen",
		Long: `The command lists each problem with its cause and how to fix it. A cluster is healthy if it has no
critical problems, all replicas are in sync, and no node is waiting to become a voter or to run connectors. A failed
connector is a critical problem. Warnings, such as a group that is behind or a topic with one replica, do not change
the exit status.

The command also lists what it could not check. If that includes the controller or a running node, the status is
unknown. The role "monitor" has the permissions for all checks.

Exit status: 0 healthy, 1 degraded or another error, 2 usage error, 3 unreachable, 4 unknown.

JSON fields: status (healthy, degraded or unknown), healthy, not_checked (part, what, why),
cluster, controller, brokers (id, host, port, rack, fenced, state, drained, maintenance_until,
disks, leaders, replicas),
topics, internal_topics, partitions, leaderless, under_replicated, moving, moving_by_reason, groups,
dead_letters (group, count, up_to, unknown), connectors, bucket (url, failing,
bytes, objects, lag_bytes, lag_segments, lag_seconds), backup (running, age_seconds), erasures, links (name, from, state,
topics, stopped, lag, error), problems, warnings, and
details, which lists the problems and warnings with their causes and remedies.`,
		Example: `  gregor status
  gregor status -b kafka.example.org:9092 -o json
  gregor status > status.txt || mail -s kafka ops@example.org < status.txt`,
		Args: command.NoArguments,
	}, func(s *command.Session, _ []string) error {
		v := monitor.Examine(s.Ctx, s.Client, monitor.Options{})
		if v.Failure != "" {
			return cmp.Or(s.Ctx.Err(), errors.New(v.Failure))
		}
		status := statusOf(v)
		status.DeadLetters = countDeadLetters(s, v)
		if err := s.Print(status, func(w *strings.Builder) error { return writeStatus(w, status) }); err != nil {
			return err
		}
		switch {
		case status.Status == degraded:
			return command.ExitError{Status: command.StatusFailed}
		case status.Status == inconclusive && !allowsUnchecked(s):
			return command.ExitError{Status: command.StatusUnchecked}
		}
		return nil
	})
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := run(cmd, args)
		var unreachable command.UnreachableError
		if errors.As(err, &unreachable) {
			return command.ExitError{Status: command.StatusUnreachable, Err: err}
		}
		return err
	}
	c.Flags(cmd, cmd.Flags())
	return withAllowUnchecked(cmd)
}

// The values of clusterStatus.Status.
const (
	healthy      = "healthy"
	degraded     = "degraded"
	inconclusive = "unknown"
)

// clusterStatus summarizes the health of a cluster.
type clusterStatus struct {
	Status          string                 `json:"status"`
	Healthy         bool                   `json:"healthy"`
	Cluster         string                 `json:"cluster"`
	Controller      *int32                 `json:"controller"` // -1: none; nil: not checked
	Brokers         []brokerStatus         `json:"brokers"`
	Topics          int                    `json:"topics"`          // excluding internal topics
	InternalTopics  int                    `json:"internal_topics"` // such as __consumer_offsets
	Partitions      int                    `json:"partitions"`      // across all topics
	Leaderless      int                    `json:"leaderless"`
	UnderReplicated int                    `json:"under_replicated"`
	Moving          int                    `json:"moving"` // partitions whose replicas are being moved
	MovingByReason  map[string]int         `json:"moving_by_reason,omitempty"`
	Groups          int                    `json:"groups"`
	DeadLetters     []groupLetters         `json:"dead_letters,omitempty"`
	Connectors      *int                   `json:"connectors"` // nil if no broker reports them
	Bucket          *diagnose.Bucket       `json:"bucket,omitempty"`
	Backup          *diagnose.Backup       `json:"backup,omitempty"`
	Links           []diagnose.LinkSummary `json:"links,omitempty"`
	Erasures        int                    `json:"erasures,omitempty"` // that are pending
	Problems        []string               `json:"problems"`           // why the cluster is not healthy
	Warnings        []string               `json:"warnings"`           // what else needs attention
	Details         []diagnose.Problem     `json:"details"`
	NotChecked      diagnose.NotChecked    `json:"not_checked,omitempty"`

	scope string // follows the counts of topics and groups if the user may not see all
	// JSON counts these among the connectors and the topics.
	queries, queryTopics int
}

// brokerStatus is a broker with the number of partitions it leads and the number of replicas it hosts.
type brokerStatus struct {
	admin.Broker
	Leaders  int `json:"leaders"`
	Replicas int `json:"replicas"`
}

// degrades reports whether a problem makes a cluster unhealthy. Besides critical problems, out-of-sync replicas also
// do, because a rolling restart script that waits for a healthy cluster must wait until they have caught up. For
// the same reason, so does a node that has joined but does not vote yet, a voter that is behind, and a node
// that is still reading the positions of connectors.
func degrades(p diagnose.Problem) bool {
	isCatchingUp := slices.Contains([]string{"out_of_sync", "voters_joining", "voter_behind", "connectors_starting"}, p.Kind)
	return p.Severity == diagnose.Critical || isCatchingUp
}

func statusOf(v *monitor.View) clusterStatus {
	s := clusterStatus{Cluster: v.ID, NotChecked: v.NotChecked, Groups: len(v.Groups), Problems: []string{},
		Warnings: []string{}, Details: v.Found, Bucket: v.Bucket(), Backup: v.Backup(), MovingByReason: movesByReason(v)}
	s.Controller = knownController(v.Controller, v.NotChecked)
	isDenial := func(u diagnose.Unchecked) bool { return u.Why == diagnose.NeedsDescribe }
	if v.Partial || slices.ContainsFunc(v.NotChecked, isDenial) {
		s.scope = " that you may see"
	}
	queries := namesOfQueries(v.Connectors)
	for i := range v.Connectors {
		if v.Connectors[i].Query != nil {
			s.queries++
		}
	}
	if groups := v.UncertainGroups(); len(groups) > 0 {
		for i, group := range groups {
			groups[i] = queries.label(group)
		}
		s.NotChecked = append(s.NotChecked, diagnose.Unchecked{Part: "uncommitted", What: "the lag of " + diagnose.Names(groups),
			Why: `a partition has no commit yet; the console and "gregor doctor" can tell whether its records are waiting`})
	}
	erasures, _ := v.Erasures()
	s.Erasures = erasures.Erasures
	for _, l := range v.Links() {
		s.Links = append(s.Links, diagnose.SumUpLink(l))
	}
	if !v.ConnectorsUnknown {
		s.Connectors = new(len(v.Connectors))
	}
	for _, p := range s.Details {
		if degrades(p) {
			s.Problems = append(s.Problems, p.Sentence)
		} else {
			s.Warnings = append(s.Warnings, p.Sentence)
		}
	}
	leaders, replicas := map[int32]int{}, map[int32]int{}
	for _, t := range v.Topics {
		if t.Internal {
			s.InternalTopics++
		} else {
			s.Topics++
		}
		if isOfQuery(t.Name) {
			s.queryTopics++
		}
		for _, p := range t.Partitions {
			s.Partitions++
			leaders[p.Leader]++
			for _, id := range p.Replicas {
				replicas[id]++
			}
			if p.Moving {
				s.Moving++
			}
			if p.UnderReplicated() {
				s.UnderReplicated++
			}
		}
	}
	for _, b := range v.Brokers {
		s.Brokers = append(s.Brokers, brokerStatus{b, leaders[b.ID], replicas[b.ID]})
	}
	s.Status = healthOf(v)
	s.Healthy, s.Leaderless = s.Status == healthy, leaders[diagnose.Unknown]
	return s
}

func healthOf(v *monitor.View) string {
	switch {
	case slices.ContainsFunc(v.Found, degrades):
		return degraded
	case v.Inconclusive():
		return inconclusive
	}
	return healthy
}

func (s clusterStatus) groupsText() string {
	text := command.CountText(int64(s.Groups))
	switch {
	case !s.NotChecked.Has(diagnose.PartGroups):
		return text + s.scope
	case s.Groups == 0:
		return "unknown"
	}
	return "at least " + text
}

func writeStatus(w *strings.Builder, s clusterStatus) error {
	state := s.Status
	if s.Healthy && len(s.NotChecked) > 0 {
		state += ", as far as checked"
	}
	if len(s.Warnings) > 0 {
		state += ", with " + command.Plural(len(s.Warnings), "warning")
	}
	fmt.Fprintf(w, "status      %s\ncluster     %s\ncontroller  %s\n", state, s.Cluster, controllerText(s.Controller))
	internal := ""
	if n := s.InternalTopics + s.queryTopics; n > 0 {
		internal = fmt.Sprintf(" and %d internal", n)
	}
	fmt.Fprintf(w, "topics      %s%s\npartitions  %s\n", command.CountText(int64(s.Topics-s.queryTopics)), internal+s.scope,
		command.CountText(int64(s.Partitions)))
	if s.Moving > 0 {
		fmt.Fprintf(w, "moving      %s\n", s.movingText())
	}
	fmt.Fprintf(w, "groups      %s\n", s.groupsText())
	s.writeDeadLetters(w)
	if s.Connectors == nil {
		w.WriteString("connectors  unknown; see \"gregor connector list\"\n")
	} else if *s.Connectors > s.queries {
		fmt.Fprintf(w, "connectors  %s\n", command.CountText(int64(*s.Connectors-s.queries)))
	}
	if s.queries > 0 {
		fmt.Fprintf(w, "queries     %s\n", command.CountText(int64(s.queries)))
	}
	s.writeBucket(w)
	if s.Erasures > 0 {
		fmt.Fprintf(w, "erasures    %d pending\n", s.Erasures)
	}
	for _, l := range s.Links {
		fmt.Fprintf(w, "link        %s\n", command.Cell(linkText(l)))
	}
	w.WriteString("\n")
	t := command.NewTable("BROKER", "ADDRESS", "STATE", "LEADERS", "REPLICAS", "DISK")
	for _, b := range s.Brokers {
		t.Add(strconv.Itoa(int(b.ID)), b.Address(), brokerStateText(b.Broker), b.Leaders, b.Replicas, disksText(b.Disks))
	}
	if err := t.Write(w); err != nil {
		return err
	}
	writeProblems(w, "problems:", slices.DeleteFunc(slices.Clone(s.Details),
		func(p diagnose.Problem) bool { return !degrades(p) }))
	writeProblems(w, "warnings:", slices.DeleteFunc(slices.Clone(s.Details), degrades))
	writeUnchecked(w, s.NotChecked)
	return nil
}

// shownProblems is how many problems, and how many warnings, fit on a screen.
const shownProblems = 5

func writeProblems(w *strings.Builder, title string, problems []diagnose.Problem) {
	if len(problems) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s\n", title)
	for _, p := range problems[:min(len(problems), shownProblems)] {
		lines := []string{p.Sentence, "  " + p.Cause}
		for _, r := range p.Remedies {
			if lines = append(lines, "  "+r.Text); r.Command != "" {
				lines = append(lines, "    "+r.Command)
			}
		}
		for _, line := range lines {
			fmt.Fprintf(w, "  %s\n", strings.Map(command.Printable, line))
		}
	}
	if more := len(problems) - shownProblems; more > 0 {
		fmt.Fprintf(w, "  and %s more; see \"gregor doctor\"\n", command.CountText(int64(more)))
	}
}

// Health returns the command "gregor health".
func Health() *cobra.Command {
	c := &command.Connection{}
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check the health of one node, for example in a container",
		Long: `A node is healthy if it responds to Kafka requests and its disk is working and has free space. The rest
of the cluster does not matter; for that, see "gregor status".

Without -b, --context or --command-config, the command checks the secure node on this machine, if there is one.
Otherwise it uses the address in $GREGOR_LISTEN, $GREGOR_LISTENERS or $GREGOR_BOOTSTRAP, and falls back to
127.0.0.1:9092.

Exit status: 0 healthy, 1 not healthy, 2 usage error.`,
		Example: `  gregor health
  HEALTHCHECK CMD ["gregor", "health"]`,
		Args: command.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return command.Interruptible(cmd, func(ctx context.Context) error {
				if c.Bootstrap == "" && c.Context == "" && c.CommandConfig == "" {
					if c.CommandConfig = host.AdminSettings(c.Environment().Variables); c.CommandConfig == "" {
						c.Bootstrap, c.OwnKey = localAddress(c.Environment())
					}
				}
				found, err := c.Resolve()
				if err != nil {
					return err
				}
				client, err := c.Dial(ctx, kgo.SeedBrokers(found.Bootstrap[0])) // no other node may answer for it
				if err != nil {
					return err
				}
				defer client.Close()
				ctx, cancel := context.WithTimeout(ctx, c.Timeout)
				defer cancel()
				state := "is healthy"
				if err := admin.New(client, c.Timeout).Nodes.CheckNode(ctx); errors.Is(err, kerr.ClusterAuthorizationFailed) {
					state = "answers; its disks were not checked: " + admin.Reason(err)
				} else if err != nil {
					return fmt.Errorf("%s is not healthy: %w", c.Address, c.Explain(err))
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s %s\n", c.Address, state)
				return err
			})
		},
	}
	c.Flags(cmd, cmd.Flags())
	timeout := cmd.Flags().Lookup("timeout")
	timeout.DefValue = "3s"
	c.Timeout = 3 * time.Second
	return cmd
}
