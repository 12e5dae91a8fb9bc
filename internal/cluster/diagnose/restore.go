package diagnose

import (
	"time"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

// unfinishedRestore reports a topic that "gregor restore" has not opened. The cluster cannot know whether the command still runs.
func (s *Snapshot) unfinishedRestore(t *Topic) *Problem {
	if t.Config[config.Restoring] != "true" {
		return nil
	}
	p := s.problem("restore_unfinished", Warning, Subject{"topic", t.Name}, "The restore of "+t.Name+" ", "has not ended", "")
	p.Cause = "Until it ends, the topic has only a part of its records, and rejects writes."
	p.remedy(Remedy{Text: "If \"gregor restore\" is still running, wait for it."})
	p.remedy(Remedy{Text: "Otherwise, delete the topic, and restore it again.", Command: CommandFor("topic delete", t.Name)})
	return p
}

// stalledRestores reports the restores from the trash that wait for something. Clients do not see their topics.
func (s *Snapshot) stalledRestores() (all []*Problem) {
	for _, n := range s.Nodes {
		for _, r := range n.Health.StalledRestores {
			waited := time.Duration(r.WaitedMs) * time.Millisecond
			p := s.problem("trash_restore_stalled", Warning, Subject{"cluster", r.Entry}, "The restore of "+r.Topic+" from the trash ",
				"has been waiting", " for "+Duration(waited))
			p.Since, p.Cause = s.Time.Add(-waited), "Clients do not see the topic until it is whole. "+sentence(r.Problem)
			p.remedy(Remedy{Text: "Remove the cause. The restore then continues by itself."})
			p.remedy(Remedy{Text: "Or cancel it. The entry stays in the trash.", Command: CommandFor("topic delete", r.Topic)})
			all = append(all, p)
		}
	}
	return all
}
