package released

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/eventstore"
)

// erasedKeys are erased from the topic accounts: the first before the metadata snapshot, and the second after it.
var erasedKeys = []string{"key-3", "key-4"}

// fillKeys makes a topic with a key index, and with records in both tiers. Its tombstones stay for a century.
func (r release) fillKeys() {
	r.run("topic create accounts -p 1 -c key.index.enable=true -c delete.retention.ms=3153600000000" +
		" -c remote.storage.enable=true -c retention.ms=-1 -c local.retention.bytes=0")
	r.write("accounts", 0, 200, zstd)
	r.awaitEmptyDisks(r.dir, "accounts")
	r.run("config set --topic accounts local.retention.bytes=-2")
	r.write("accounts", 0, 5)
	r.eventually("the key index has a file", func() bool { return len(r.files("*/logs/accounts-0/*.keys")) > 0 })
}

// erase erases a key whose records the backup already has.
func (r release) erase(key string) {
	r.run("backup now")
	r.run("topic erase accounts --yes --key " + key)
}

func (s *survey) keys() {
	for i := range 5 {
		key := fmt.Sprint("key-", i)
		events := s.command("consume", "accounts", "--key", key, "-f", `%o %v\n`)
		s.add("key %s: %d records, digest %.8x", key, strings.Count(events, "\n"), sha256.Sum256([]byte(events)))
	}
}

// checkKeyVersions expects only tombstones of the erased keys, and appends to each key at its version.
func (n *node) checkKeyVersions() {
	versions := map[string]eventstore.Version{}
	for _, r := range n.read("accounts", 0, kgo.ReadUncommitted()) {
		versions[string(r.Key)] = eventstore.Version(r.Offset)
		if slices.Contains(erasedKeys, string(r.Key)) && r.Value != nil {
			n.Errorf("the erased key %s has a value at offset %d", r.Key, r.Offset)
		}
	}
	store, event := eventstore.New(n.connect(), "accounts"), eventstore.Event{Value: []byte("new")}
	for key, version := range versions {
		if _, err := store.Append(n.ctx(), key, version-1, event); !errors.Is(err, eventstore.ErrConflict) {
			n.Errorf("an append to %s at a wrong version returns %v, want a conflict", key, err)
		}
		must(store.Append(n.ctx(), key, version, event))(n)
	}
}
