package manifest

import "strings"

// These follow an application's id in the names of two topics that exist only while a command runs, or after it was cut
// off. They look like changelogs for the same reason as the manifest's.
const (
	// ResetSuffix ends the name of the topic in which "gregor streams reset" notes what it changes.
	ResetSuffix = "-gregor-reset-changelog"
	// UndoSuffix ends the name of the topic that "gregor streams undo" works from. While it exists, the state and the
	// offsets may not belong together.
	UndoSuffix = "-gregor-undo-changelog"
)

// IsJournal reports whether a topic is one of these two, for any application. It is then neither state nor input.
func IsJournal(topic string) bool {
	return strings.HasSuffix(topic, ResetSuffix) || strings.HasSuffix(topic, UndoSuffix)
}
