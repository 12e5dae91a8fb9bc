package diagnose

import "strings"

// expiringSchemas reports that retention applies to the registry's topic. A running registry keeps the deleted schemas
// in memory, so nothing else shows the loss before the next start.
func (s *Snapshot) expiringSchemas() *Problem {
	t := s.Topic("_schemas")
	if t == nil || !strings.Contains(t.Config["cleanup.policy"], "delete") || len(t.Partitions) == 0 {
		return nil
	}
	deleted := t.Partitions[0].Start
	unlimited := t.Config["retention.ms"] == "-1" && t.Config["retention.bytes"] == "-1"
	if unlimited && deleted <= 0 {
		return nil
	}
	p := s.problem("schemas_expire", Warning, Subject{"topic", t.Name}, "The registry can ", "lose schemas", "")
	p.Cause = "The cleanup.policy of _schemas lets its records be deleted. Records cannot be decoded without their schemas."
	p.remedy(Remedy{Text: "Keep all schemas.", Command: CommandFor("topic alter", t.Name, "-c", "cleanup.policy=compact")})
	if deleted > 0 {
		p.fact("The records before offset %d are already deleted.", deleted)
		p.remedy(Remedy{Text: "Restore the topic from a backup, or import the missing schemas with their ids."})
	}
	return p
}
