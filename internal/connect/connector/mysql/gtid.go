package mysql

// Since MySQL 8.3, a GTID can have a tag between its server and its number: UUID:tag:5. The library decodes the event that
// begins such a transaction, but its sets cannot hold the GTID. A position without it would either repeat the transaction, or
// not survive a failover.

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
)

// taggedSet is a set of MySQL's GTIDs. Of mysql.GTIDSet, only String, Encode and Clone know of the tags.
type taggedSet struct {
	*mysql.MysqlGTIDSet                                // those without a tag
	tagged              map[string]*mysql.MysqlGTIDSet // by tag
}

func newTaggedSet() *taggedSet {
	return &taggedSet{&mysql.MysqlGTIDSet{Sets: map[string]*mysql.UUIDSet{}}, map[string]*mysql.MysqlGTIDSet{}}
}

// isTag reports whether what follows a colon in a set begins with a tag, rather than with an interval.
func isTag(text string) bool { return text != "" && (text[0] < '0' || text[0] > '9') }

func hasTags(set string) bool {
	for _, rest, found := strings.Cut(set, ":"); found; _, rest, found = strings.Cut(rest, ":") {
		if isTag(rest) {
			return true
		}
	}
	return false
}

// parseGTIDs parses a set such as UUID:1-9:tag:1-3,UUID:1.
func parseGTIDs(flavor, text string) (mysql.GTIDSet, error) {
	if flavor == mysql.MariaDBFlavor {
		return mysql.ParseMariadbGTIDSet(text)
	}
	set := newTaggedSet()
	for entry := range strings.SplitSeq(text, ",") {
		server, parts, _ := strings.Cut(strings.TrimSpace(entry), ":")
		tag := ""
		for part := range strings.SplitSeq(parts, ":") {
			if isTag(part) {
				tag = strings.ToLower(part)
			} else if err := set.with(tag).Update(server + ":" + part); err != nil {
				return nil, err
			}
		}
	}
	return set, nil
}

// with returns the part of the set that has a tag, which can be "".
func (s *taggedSet) with(tag string) *mysql.MysqlGTIDSet {
	if tag == "" {
		return s.MysqlGTIDSet
	}
	if s.tagged[tag] == nil {
		s.tagged[tag] = &mysql.MysqlGTIDSet{Sets: map[string]*mysql.UUIDSet{}}
	}
	return s.tagged[tag]
}

// add adds the GTIDs of another set, with or without tags.
func (s *taggedSet) add(other mysql.GTIDSet) {
	switch other := other.(type) {
	case *mysql.MysqlGTIDSet:
		_ = s.Add(*other.Clone().(*mysql.MysqlGTIDSet))
	case *taggedSet:
		s.add(other.MysqlGTIDSet)
		for tag, part := range other.tagged {
			_ = s.with(tag).Add(*part.Clone().(*mysql.MysqlGTIDSet))
		}
	}
}

func (s *taggedSet) Clone() mysql.GTIDSet {
	clone := newTaggedSet()
	clone.add(s)
	return clone
}

// each calls f for each server with each of its tags, in a fixed order.
func (s *taggedSet) each(f func(tag string, numbers *mysql.UUIDSet)) {
	for _, tag := range append([]string{""}, slices.Sorted(maps.Keys(s.tagged))...) {
		servers := s.with(tag).Sets
		for _, server := range slices.Sorted(maps.Keys(servers)) {
			f(tag, servers[server])
		}
	}
}

func (s *taggedSet) String() string {
	if len(s.tagged) == 0 {
		return s.MysqlGTIDSet.String()
	}
	var entries []string
	s.each(func(tag string, numbers *mysql.UUIDSet) {
		entry := numbers.String()
		if tag != "" {
			entry = strings.Replace(entry, ":", ":"+tag+":", 1)
		}
		entries = append(entries, entry)
	})
	return strings.Join(entries, ",")
}

// Encode returns the set for COM_BINLOG_DUMP_GTID. Only servers that have tags get the format with tags.
func (s *taggedSet) Encode() []byte {
	if len(s.tagged) == 0 {
		return s.MysqlGTIDSet.Encode()
	}
	const taggedFormat, uuidSize = 1, 16
	data, count := make([]byte, 8), uint64(0)
	s.each(func(tag string, numbers *mysql.UUIDSet) {
		plain := numbers.Encode()
		data = append(data, plain[:uuidSize]...)
		data = append(append(data, byte(len(tag)<<1)), tag...) // a tag has up to 32 characters, so its length takes one byte
		data = append(data, plain[uuidSize:]...)
		count++
	})
	binary.LittleEndian.PutUint64(data, taggedFormat<<56|count<<8|taggedFormat)
	return data
}

// taggedEvent begins a transaction whose GTID has a tag.
type taggedEvent struct {
	*replication.GtidTaggedLogEvent
}

func (e taggedEvent) GTIDNext() (mysql.GTIDSet, error) {
	plain, err := e.GTIDEvent.GTIDNext()
	if err != nil {
		return nil, err
	}
	set := newTaggedSet()
	return set, set.with(e.Tag).Add(*plain.(*mysql.MysqlGTIDSet))
}
