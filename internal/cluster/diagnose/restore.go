package diagnose

import "github.com/gregorhq/gregor/internal/protocol/config"

// unfinishedRestore reports a topic that "gregor restore" has not opened. The cluster cannot know whether the command still runs.
func (s *Snapshot) unfinishedRestore(t *Topic) *Problem {
	if t.Config[config.Restoring] != "true" {
		return nil
	}
	p := s.problem("restore_unfinished", Warning, Subject{"topic", t.Name}, "The restore of "+t.Name+" ", "has not ended", "")
	p.Cause = "Until it ends, the topic has only a part of its records, and refuses writes."
	p.remedy(Remedy{Text: "If \"gregor restore\" is still running, wait for it."})
	p.remedy(Remedy{Text: "Otherwise, delete the topic, and restore it again.", Command: Command("topic", "delete", t.Name)})
	return p
}
