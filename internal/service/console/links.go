package console

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/broker/inventory"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

func (c *call) links() (list List[diagnose.LinkSummary], err error) {
	if err := c.needCluster(auth.Describe); err != nil {
		return list, err
	}
	v, err := c.view()
	if err != nil {
		return list, err
	}
	c.dependsOnController(v, diagnose.PartLinks)
	return whole(convert(v.Links(), func(l *wire.LinkStatus) diagnose.LinkSummary { return diagnose.SumUpLink(*l) })), nil
}

// viewLink returns the link named in the request's path, if the user may perform an operation on the cluster.
func (c *call) viewLink(o auth.Operation) (v *monitor.View, l wire.LinkStatus, err error) {
	name := c.r.PathValue("link")
	index := func(v *monitor.View) int {
		return slices.IndexFunc(v.Links(), func(l wire.LinkStatus) bool { return l.Name == name })
	}
	if err = c.needCluster(o); err == nil {
		v, err = c.viewWith(func(v *monitor.View) bool { return index(v) >= 0 })
	}
	if err != nil {
		return nil, l, err
	} else if i := index(v); i >= 0 {
		return v, v.Links()[i], nil
	}
	c.dependsOnController(v, diagnose.PartLinks)
	names := convert(v.Links(), func(l *wire.LinkStatus) string { return l.Name })
	return nil, l, c.notFound(&admin.NotFoundError{Kind: "link", Name: name, Known: names})
}

func (c *call) link() (LinkDetail, error) {
	v, l, err := c.viewLink(auth.Describe)
	if err != nil {
		return LinkDetail{}, err
	}
	d := LinkDetail{LinkSummary: diagnose.SumUpLink(l), Groups: l.Groups, MovedGroups: len(l.MovedGroups), ACLs: l.ACLs,
		Obstacles: diagnose.ObstacleTexts(l.Obstacles), LacksUsers: slices.ContainsFunc(l.Obstacles, isAboutUsers), Notes: l.Notes,
		Problems: keep(v.Found, func(p *diagnose.Problem) bool { return p.Subject == diagnose.Subject{Kind: "link", Name: l.Name} })}
	d.Differences = convert(l.Differences, func(d *wire.Difference) LinkDifference {
		return LinkDifference{inventory.Text(*d, onSource), d.Remedy, d.Obstacle()}
	})
	if l.GroupOffsetsAt > 0 && !l.State.Open() {
		d.GroupOffsets = knownTime(time.UnixMilli(l.GroupOffsetsAt))
	}
	if l.ContactAt > 0 {
		d.Contact = knownTime(time.UnixMilli(l.ContactAt))
	}
	return d, nil
}

const onSource = "on the source"

// warnOf adds a warning for each of the first differences. It begins with those that affect records.
func warnOf(result *Change, all []wire.Difference) {
	const most = 20
	ordered := append(inventory.Obstacles(all), slices.DeleteFunc(slices.Clone(all), wire.Difference.Obstacle)...)
	for _, d := range ordered[:min(len(ordered), most)] {
		result.warn("%s.", strings.TrimSuffix(inventory.Text(d, onSource)+". Remedy: "+d.Remedy, ". Remedy: "))
	}
	if len(ordered) > most {
		result.warn("The command line also lists %s.", diagnose.Count(len(ordered)-most, "more difference"))
	}
}

func isAboutUsers(o wire.Obstacle) bool { return o.Kind == "users" }

func (c *call) linkedTopics() (List[LinkedTopic], error) {
	_, l, err := c.viewLink(auth.Describe)
	if err != nil {
		return List[LinkedTopic]{}, err
	}
	all := convert(l.Topics, func(t *wire.LinkedTopic) LinkedTopic {
		return LinkedTopic{t.Topic, string(t.State), t.Partitions, known(t.Lag), diagnose.LinkedTopicNote(*t)}
	})
	return page(c, all, ordering[LinkedTopic]{func(t *LinkedTopic) string { return t.Topic }, "-lag",
		map[string]func(*LinkedTopic) float64{"topic": nil, "lag": func(t *LinkedTopic) float64 { return orUnknown(t.Lag) }}})
}

func (c *call) pauseLink() (Change, error) {
	result, _, err := c.controlLink(wire.LinkCommand{Action: wire.PauseLink}, "The link stops copying, while retention on the source continues.")
	return result, err
}

func (c *call) resumeLink() (Change, error) {
	result, _, err := c.controlLink(wire.LinkCommand{Action: wire.ResumeLink}, "The link resumes copying its paused and failed topics.")
	return result, err
}

func (c *call) promoteLink(p *Promotion) (Change, error) {
	result, l, err := c.controlLink(wire.LinkCommand{Action: wire.PromoteLink, IgnoreUsers: p.IgnoreUsers, IgnoreDifferences: p.IgnoreDifferences},
		"If the source is quiet and the copy is complete, the topics open to producers, and copying ends. This cannot be undone.")
	if p.IgnoreUsers {
		result.Command += " --ignore-users"
		l.Obstacles = slices.DeleteFunc(slices.Clone(l.Obstacles), isAboutUsers)
	}
	if p.IgnoreDifferences {
		result.Command += " --ignore-differences"
		l.Obstacles = slices.DeleteFunc(slices.Clone(l.Obstacles), func(o wire.Obstacle) bool { return o.Kind == wire.DifferenceObstacle })
	}
	if len(l.Obstacles) > 0 {
		result.warn("In the way: %s.", obstaclesText(l))
	}
	result.Warnings = append(result.Warnings, l.Notes...)
	warnOf(&result, l.Differences)
	return result, err
}

func obstaclesText(l wire.LinkStatus) string {
	return diagnose.Clip(strings.Join(diagnose.ObstacleTexts(l.Obstacles), ". "), maxMessage)
}

func (c *call) failOverLink() (Change, error) {
	result, l, err := c.controlLink(wire.LinkCommand{Action: wire.FailOverLink},
		"The topics open to producers at once, open transactions are aborted, and copying ends. This cannot be undone.")
	result.Warnings = append(result.Warnings, diagnose.FailoverLosses(l, nil, time.Now())...)
	warnOf(&result, l.Differences)
	return result, err
}

// controlLink carries out a command unless the request is a dry run, and returns the link's state.
func (c *call) controlLink(command wire.LinkCommand, effect string) (Change, wire.LinkStatus, error) {
	_, l, err := c.viewLink(auth.Alter)
	result := c.change(diagnose.Command("link", string(command.Action), l.Name), "%s", effect)
	if err != nil || c.dryRun {
		return result, l, err
	}
	brokers, err := c.connect()
	if err != nil {
		return result, l, err
	}
	command.Name = l.Name
	outcome, err := brokers.Links.ControlLink(c.ctx, command, timeout*2/3, nil)
	if outcome.Link != nil {
		l = *outcome.Link
	}
	if errors.As(err, new(admin.RefusedError)) {
		err = conflict("link_refused", obstaclesText(l), "%v", err)
	}
	c.settle(nil)
	return result, l, err
}

// copyingLinks returns the names of the links that are still copying topics, by topic.
func copyingLinks(v *monitor.View) map[string]string {
	names := map[string]string{}
	for _, l := range v.Links() {
		for _, t := range l.Topics {
			if t.State != wire.Unlinked && !t.State.Open() {
				names[t.Topic] = l.Name
			}
		}
	}
	return names
}
