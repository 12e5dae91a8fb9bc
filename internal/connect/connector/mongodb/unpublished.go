package mongodb

// With publish.full.document.only, a topic is a copy of its collection, and has no record for an event about the whole collection.

import (
	"cmp"
	"fmt"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/gregorhq/gregor/internal/connect/host"
)

const lossOption = "data.loss.policy"

// renamed is the error for a collection whose documents have got another name without an event for each.
type renamed struct {
	from, to collection
	settings []string // with which the source copies the documents to new topics
}

func (e *renamed) Error() string {
	return fmt.Sprintf("the collection %s was renamed to %s, and its documents would not follow. To copy all documents to new topics, "+
		"set %s; to continue although the topics then differ from their collections, set %s=continue",
		e.from, e.to, strings.Join(e.settings, " "), lossOption)
}

// unpublished handles an event that is not about a document. The server sends a drop for each collection of a dropped database.
func (s *source) unpublished(event bson.Raw, from collection) error {
	report := func(n collection, reason string) {
		reason += ", and publish.full.document.only has no record for that"
		s.host.ReportMismatch(host.Mismatch{Table: n.String(), Reason: reason, Unverifiable: true, Event: tokenOf(event)})
	}
	switch kind, _ := event.Lookup("operationType").StringValueOK(); kind {
	case "drop":
		report(from, "the collection was dropped")
	case "rename":
		var to collection
		to.database, _ = event.Lookup("to", "db").StringValueOK()
		to.name, _ = event.Lookup("to", "coll").StringValueOK()
		leaves := s.follows(from) && !strings.HasPrefix(from.name, "tmp.agg_out.") // $out fills such a collection
		if (leaves || s.follows(to)) && s.config[lossOption] != "continue" {
			return mistake{&renamed{from, to, s.copySettings(event, to)}}
		}
		if leaves {
			report(from, "the collection was renamed to "+to.String())
		}
		if s.follows(to) {
			report(to, from.String()+" was renamed to this collection")
		}
	}
	return nil
}

// copySettings returns the settings with which the source starts over after a rename.
func (s *source) copySettings(event bson.Raw, to collection) []string {
	at, _ := timeOf(tokenOf(event))
	name := fmt.Sprint("copy", at.T)
	settings := []string{"startup.mode=copy_existing", "topic.prefix=" + name, "offset.partition.name=" + name}
	if s.config["collection"] != "" && !s.follows(to) {
		settings = append(settings, "database="+to.database, "collection="+to.name)
	}
	return settings
}

// follows reports whether the stream has the changes of a collection.
func (s *source) follows(n collection) bool {
	return cmp.Or(s.config["database"], n.database) == n.database && cmp.Or(s.config["collection"], n.name) == n.name
}
