package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/loss"
	"github.com/gregorhq/gregor/internal/service/monitor"
	"github.com/gregorhq/gregor/internal/service/redrive"
	"github.com/gregorhq/gregor/internal/service/streamsreset"
)

const (
	// maxGroupRows limits the number of members and the number of partitions in a GroupDetail.
	maxGroupRows = 1000
	// emptyTimeout is how long a request waits for the members of a group to leave.
	emptyTimeout = time.Minute
	// countTimeout is how long a request waits for the number of dead letters.
	countTimeout = 2 * time.Second
)

// groupOf converts a group to its API form. It leaves the Trend field empty.
func groupOf(g *diagnose.Group, behind bool) Group {
	p := g.Progress()
	return Group{Name: g.Name, Type: g.Type, State: g.State, Members: len(g.Members), Lag: p.Lag,
		LagAccuracy: LagAccuracy{p.LagUpTo, p.LagUnknown},
		Topics:      slices.Compact(convert(g.Positions, func(p *diagnose.Position) string { return p.Topic })),
		LagSeconds:  seconds(p.Waiting), Written: known(p.Written), Read: known(p.Read), Behind: behind}
}

func (c *call) groups() (List[Group], error) {
	v, err := c.view()
	if err != nil {
		return List[Group]{}, err
	}
	c.dependsOn(v, diagnose.PartGroups)
	behind, state := c.behind(v), c.parameter("state")
	all := convert(v.Groups, func(g *diagnose.Group) Group { return groupOf(g, behind[g.Name]) })
	all = slices.DeleteFunc(all, func(g Group) bool { return state != "" && !strings.EqualFold(g.State, state) })
	list, err := page(c, all, ordering[Group]{func(g *Group) string { return g.Name }, "-lag_seconds",
		map[string]func(*Group) float64{
			"name":        nil,
			"lag":         func(g *Group) float64 { return float64(g.Lag) },
			"lag_seconds": func(g *Group) float64 { return orUnknown(g.LagSeconds) },
			"members":     func(g *Group) float64 { return float64(g.Members) },
		}})
	apps := c.applications(listPatience).Applications
	for i := range list.Items {
		list.Items[i].Application = apps[list.Items[i].Name] != nil
		list.Items[i].Trend = c.trend(v, "group", list.Items[i].Name, "lag_seconds")
	}
	return list, err
}

// viewGroup returns the group named in the request's path, if the user may perform the operation on that group.
func (c *call) viewGroup(o auth.Operation) (*monitor.View, *diagnose.Group, error) {
	name := c.r.PathValue("group")
	if err := c.need(o, auth.Group, name); err != nil {
		return nil, nil, err
	}
	v, err := c.viewWith(func(v *monitor.View) bool { return o == auth.Describe && v.Group(name) != nil })
	if err != nil {
		return nil, nil, err
	}
	c.dependsOn(v, diagnose.PartGroups)
	if g := v.Group(name); g != nil {
		return v, g, nil
	}
	return nil, nil, c.notFound(&admin.NotFoundError{Kind: "group", Name: name,
		Known: convert(v.Groups, func(g *diagnose.Group) string { return g.Name })})
}

func (c *call) group() (GroupDetail, error) {
	v, g, err := c.viewGroup(auth.Describe)
	if err != nil {
		return GroupDetail{}, err
	}
	positions := slices.Clone(g.Positions)
	slices.SortStableFunc(positions, func(a, b diagnose.Position) int {
		return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), cmp.Compare(b.Lag, a.Lag))
	})
	d := GroupDetail{Group: groupOf(g, c.behind(v)[g.Name]), Coordinator: g.Coordinator, Assignor: g.Assignor,
		CaughtUpSeconds: seconds(g.Progress().CatchUp()), Diagnosis: v.Lag(g), Partitions: len(positions),
		MemberList: convert(g.Members[:min(len(g.Members), maxGroupRows)],
			func(m *diagnose.Member) Member { return Member(*m) }),
		Offsets: convert(positions[:min(len(positions), maxGroupRows)], offsetOf),
		Events: keep(v.Events, func(e *diagnose.Event) bool {
			return e.Subject.Kind == "group" && e.Subject.Name == g.Name
		}),
		May: c.operations(auth.Group, g.Name, auth.Read, auth.Delete, auth.DescribeConfigs, auth.AlterConfigs)}
	slices.Reverse(d.Events)
	d.Application = c.applications(listPatience).Applications[g.Name] != nil
	d.Trend = c.trend(v, "group", g.Name, "lag_seconds")
	if g.Type == admin.ShareType {
		d.DeadLetters, d.DeadLettersUpTo = c.countDeadLetters(g.Name)
	}
	return d, nil
}

// countDeadLetters returns nil if it cannot find out in time. The rest of a group's page does not depend on the brokers.
func (c *call) countDeadLetters(group string) (n *int64, upTo bool) {
	brokers, err := c.connect()
	if err != nil {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(c.ctx, countTimeout)
	defer cancel()
	letters := redrive.Count(ctx, brokers, group)
	if letters.Unknown {
		return nil, false
	}
	return &letters.N, letters.UpTo
}

func offsetOf(p *diagnose.Position) GroupOffset {
	member := cmp.Or(p.Member, &diagnose.Member{})
	return GroupOffset{TopicPartition{p.Topic, p.Partition}, member.Name, member.Host, known(p.Committed), known(p.End),
		p.Lag, LagAccuracy{p.LagUpTo, p.LagUnknown}, seconds(p.Waiting), known(p.Written), known(p.Read)}
}

func (c *call) deleteGroup() (Change, error) {
	_, g, err := c.viewGroup(auth.Delete)
	if err != nil {
		return Change{}, err
	} else if len(g.Members) > 0 {
		return Change{}, conflict("group_in_use", "stop its members first", "the group %s has %s", g.Name,
			diagnose.Count(len(g.Members), "member"))
	}
	if _, err := c.connect(); err != nil {
		return Change{}, err
	}
	result := c.change(diagnose.Command("group", "delete", g.Name),
		"%s and its offsets in %s are deleted. A new consumer starts where its auto.offset.reset says.", g.Name,
		diagnose.Count(len(g.Positions), "partition"))
	result.Warnings = append(result.Warnings, c.stateWarnings(g.Name)...)
	return c.destroy(result, func(s loss.Surveyor) loss.Report { return s.GroupDeletion(c.ctx, g.Name, "") },
		func(brokers *admin.Client) error { return brokers.Groups.DeleteGroup(c.ctx, g.Name) },
		func(v *monitor.View) bool { return v.Group(g.Name) == nil })
}

// stateWarnings returns a warning if a group is a stream application with state. The call must be connected.
func (c *call) stateWarnings(group string) []string {
	warning := streamsreset.New(c.kafka, timeout/2).Warning(c.ctx, group)
	if warning == "" {
		return nil
	}
	return []string{sentence(warning)}
}

func (c *call) removeMember() (Change, error) {
	_, g, err := c.viewGroup(auth.Read)
	if err != nil {
		return Change{}, err
	}
	i := slices.IndexFunc(g.Members, func(m diagnose.Member) bool { return m.ID == c.r.PathValue("member") })
	if i < 0 {
		return Change{}, &admin.NotFoundError{Kind: "member", Name: c.r.PathValue("member")}
	}
	if g.Type == admin.ShareType {
		return Change{}, conflict("refused", "stop the worker", "the members of a share group cannot be removed")
	}
	m := g.Members[i]
	result := c.change("", "%s leaves %s, and the other members take over its %s.", m.Name, g.Name,
		diagnose.Count(m.Partitions, "partition"))
	result.warn("If the consumer is still running, it joins again.")
	return c.apply(result, func(brokers *admin.Client) error { return brokers.Groups.RemoveMember(c.ctx, g.Name, m.ID) }, nil)
}

// target returns the position to move the offsets to, and the equivalent arguments for "gregor group reset".
func (m *OffsetMove) target() (admin.Position, []string, error) {
	topic := m.Topic
	if len(m.Partitions) > 0 {
		topic += ":" + strings.Join(convert(m.Partitions, func(n *int32) string { return strconv.Itoa(int(*n)) }), ",")
	}
	const far = 1 << 60
	switch {
	case m.Topic == "":
		return admin.Position{}, nil, invalid("topic", "missing topic: offsets move in one topic at a time")
	case (m.To == "") == (m.By == 0) || m.By > far || m.By < -far:
		return admin.Position{}, nil, invalid("to", "give either a position to move to, or a number of records to move by")
	case m.By != 0:
		shift := admin.Position{Kind: admin.FromGroup, N: m.By}
		return shift, []string{"--topic", topic, "--to", fmt.Sprintf("%+d", m.By)}, nil
	}
	to, err := pastPosition("to", m.To)
	return to, []string{"--topic", topic, "--to", m.To}, err
}

func (c *call) moveOffsets(m *OffsetMove) (result MovedOffsets, err error) {
	name := c.r.PathValue("group")
	to, arguments, err := m.target()
	if err = cmp.Or(err, c.need(auth.Read, auth.Group, name)); err != nil {
		return result, err
	} else if err := c.need(auth.Read, auth.Topic, m.Topic); err != nil {
		return result, err
	}
	var cancel func()
	c.ctx, cancel = context.WithTimeout(c.ctx, emptyTimeout+2*timeout)
	defer cancel()
	if err := c.enter(c.waits, nil); err != nil {
		return result, err
	}
	_, partitions, err := c.choosePartitions(m.Topic, m.Partitions)
	if err != nil {
		return result, err
	}
	brokers := admin.New(c.kafka, timeout)
	warnings := c.stateWarnings(name)
	for began := time.Now(); ; {
		var report loss.Report
		plan, members, err := brokers.Groups.PreviewReset(c.ctx, name, partitions, to)
		if err == nil && !c.dryRun {
			if plan, err = brokers.Groups.PlanReset(c.ctx, name, partitions, to, false); err == nil {
				report = surveyor(brokers).Reset(c.ctx, name, plan)
				err = brokers.Groups.ResetGroup(c.ctx, name, plan, false)
			}
		}
		var inUse *admin.InUseError
		if err == nil {
			c.settle(nil)
			// "gregor group reset" reads -N as a distance from the committed offset, and cannot count from the end.
			if result = c.moved(plan, members); to.Kind != admin.FromEnd {
				result.Command = diagnose.Command(append([]string{"group", "reset", name}, arguments...)...)
			}
			result.Warnings = append(result.Warnings, warnings...)
			c.offerUndo(&result.Change, brokers, report)
			return result, nil
		} else if !errors.As(err, &inUse) || !m.WhenEmpty || time.Since(began) > emptyTimeout {
			return result, err
		} else if err := c.sleep(liveInterval); err != nil {
			return result, err
		}
	}
}

func (c *call) moved(plan []admin.OffsetReset, members int) MovedOffsets {
	m := MovedOffsets{Members: members, Partitions: convert(plan, func(r *admin.OffsetReset) MovedOffset {
		return MovedOffset{r.Partition, r.Before, r.After, r.Change, r.Records.N}
	})}
	var again, skipped diagnose.Amount
	for _, p := range plan {
		if p.Change < 0 {
			again = again.Add(p.Records)
		} else {
			skipped = skipped.Add(p.Records)
		}
	}
	m.ReadAgain, m.Skipped = again.N, skipped.N
	slices.SortStableFunc(m.Partitions, func(a, b MovedOffset) int {
		return cmp.Compare(max(b.Change, -b.Change), max(a.Change, -a.Change))
	})
	var effects []string
	if m.ReadAgain > 0 {
		effects = append(effects, "reads "+again.Records()+" again")
	}
	if m.Skipped > 0 {
		effects = append(effects, "skips "+skipped.Records())
	}
	m.Change = c.change("", "The group %s.", cmp.Or(diagnose.Names(effects), "stays where it is"))
	if members > 0 && c.dryRun {
		m.warn("%s %s connected. Offsets can move only while a group has none.", diagnose.Count(members, "member"),
			diagnose.Verb(members, "is", "are"))
	}
	return m
}

// position parses a position in a partition.
func position(field, text string) (admin.Position, error) {
	p, err := browse.ParsePosition(diagnose.Clip(text, 100), time.Now())
	if err != nil {
		return p, invalid(field, "%v", err)
	}
	return p, nil
}

// pastPosition parses the position of a change, which must not be a time in the future.
func pastPosition(field, text string) (admin.Position, error) {
	p, err := browse.ParsePastPosition(diagnose.Clip(text, 100), time.Now())
	if err != nil {
		return p, invalid(field, "%v", err)
	}
	return p, nil
}

// choosePartitions asks the brokers for a topic, and returns the given partitions, or all partitions if none are given.
// The caller must already have called c.enter.
func (c *call) choosePartitions(name string, numbers []int32) (admin.Topic, []admin.TopicPartition, error) {
	brokers, err := c.connectEntered()
	if err != nil {
		return admin.Topic{}, nil, err
	}
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()
	topics, err := brokers.FreshTopics(ctx, name)
	if err != nil {
		return admin.Topic{}, nil, err
	}
	if i := slices.IndexFunc(numbers, func(n int32) bool { return n < 0 }); i >= 0 {
		return topics[0], nil, invalid("partition", "%v", browse.NoPartition(topics[0], numbers[i]))
	}
	partitions, err := browse.ChoosePartitions(topics[0], numbers)
	if err != nil {
		return topics[0], nil, invalid("partition", "%v", err)
	}
	return topics[0], partitions, nil
}
