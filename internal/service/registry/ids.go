package registry

import "github.com/gregorhq/gregor/internal/service/schema"

// A new schema gets the highest ID in its context plus one. Records in other topics may still contain the ID of a schema
// that has been deleted permanently, so the ID must not be assigned again. But compaction removes all records of such a
// schema, and a registry that then reads the topic sees a lower highest ID.
//
// A record of a new type could store the highest ID, but Confluent Schema Registry would log an error for it, and it and
// older Gregor nodes would still reuse the ID. So when the last version with the highest ID disappears, the registry
// writes two ordinary records: a deleted version with that ID in a reserved subject, and then a CLEAR_SUBJECT record
// for this subject. Neither is a tombstone, so compaction keeps both, in this order. A registry that reads them counts
// the ID and then forgets the version.

const (
	highestIDSubject = "__gregor_highest_id"
	highestIDSchema  = `{"type":"record","name":"GregorHighestID","fields":[]}`
)

// keepHighestID returns the records that store the highest ID in a subject's context. It returns nil if a version has
// that ID, or if such records have already been written.
func (s *state) keepHighestID(subject string) []*record {
	context, _ := splitSubject(subject)
	highest, _ := s.maxIDs.Get(context)
	kept, _ := s.keptIDs.Get(context)
	s.withID(context, highest, func(*version) bool {
		kept = highest
		return false
	})
	if kept >= highest {
		return nil
	}
	reserved := joinSubject(context, highestIDSubject)
	return []*record{
		{key{Type: schemaRecord, Subject: reserved, Version: 1, Magic: 1},
			&version{Subject: reserved, Version: 1, ID: highest, Format: schema.Avro, Schema: highestIDSchema, Deleted: true}},
		{key{Type: clearRecord, Subject: reserved}, &deletion{Subject: reserved}},
	}
}

const (
	idsPerRestore = 1_000_000
	// idsPerDeletion is larger, because a restore can undo a deletion, and must not return to the IDs that followed it.
	idsPerDeletion = 10_000_000
	// deletionRanges keeps IDs within 31 bits.
	deletionRanges = 200
	// idMargin is how many IDs a cluster may have given out after the moment to which it is restored.
	idMargin = 100_000
)

// skippedIDs returns the ID above which new ones start. Clients may have cached IDs that a restore or the deletion of the
// topic has lost, and would read records with the wrong schema if these were given out again.
func (r *Registry) skippedIDs() (skipped int) {
	if r.Restores != nil {
		skipped += r.Restores() * idsPerRestore
	}
	if r.Deletions != nil {
		skipped += r.Deletions() % deletionRanges * idsPerDeletion
	}
	return skipped % (deletionRanges * idsPerDeletion)
}

// lostIDs returns how many more IDs to skip if the topic's first offset is start. The records before it may have had the
// highest IDs. Each new ID has taken a record, so the result grows past them with each loss. It begins in the middle of a
// restore's range, above the IDs that imports usually have.
func lostIDs(start int64) int {
	if start <= 0 {
		return 0
	}
	return idsPerRestore/2 + int(start)
}

// SuitsRestore reports whether a restored cluster may count as restore number n, which decides where its IDs start. The
// other arguments describe the cluster that was backed up. They rule out the IDs that it may have given out later, also after
// a deletion.
func SuitsRestore(n, restores, deletions, highestID int) bool {
	first := n*idsPerRestore + deletions%deletionRanges*idsPerDeletion
	followsDeletion := (n-restores)%(idsPerDeletion/idsPerRestore) == 0
	return n > restores && first >= highestID+idMargin && !followsDeletion
}
