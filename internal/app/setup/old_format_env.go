package setup

import (
	"cmp"
	"errors"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// Earlier releases read only those KAFKA_ variables that name a key. If a node that such a release has created read the
// rest of its block after an upgrade, it could move to another port or directory, delete records because of a shorter
// retention, or refuse to start. So it goes on as before, and logs what it ignores. There is one exception: an open
// node whose block has listeners with TLS or logins gets them.

// wholeBlockFile is an empty file in the data directory of a node that has read its whole block since it was created.
const wholeBlockFile = "kafka-env"

// reading says how much of a block applies.
type reading int

const (
	wholeBlock     reading = iota
	withoutLogKeys         // the keys that start with "log." come only from plain KAFKA_ variables
	plainKeys              // all keys do
)

// MarkWholeBlock creates the wholeBlockFile of a new node.
func MarkWholeBlock(fs vfs.FS, dir string) error {
	if err := fs.MkdirAll(dir); err != nil {
		return err
	}
	file, err := fs.Create(path.Join(dir, wholeBlockFile))
	if errors.Is(err, vfs.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	return errors.Join(file.Release(), fs.SyncDir(dir))
}

// imageBlock returns the part of the block that applies to the node. own holds the settings from the configuration file
// and the GREGOR_ variables.
func (o Options) imageBlock(own config.Static) (*imageBlock, error) {
	read := func(r reading) (*imageBlock, error) { return readImageBlock(o.Environ, o.root, own["listeners"], r) }
	earlier, err := read(plainKeys)
	if err != nil {
		return nil, err
	}
	dir := o.DataDir
	for _, pair := range o.Set {
		if dirs, ok := strings.CutPrefix(pair, "log.dirs="); ok {
			dir, _, _ = strings.Cut(dirs, ",")
		}
	}
	merged := config.Static{}
	maps.Copy(merged, own)
	maps.Copy(merged, earlier.settings)
	configured, _ := DataDir(config.Layers{Static: merged.Layer()}) // Start reports this error and the next
	dir = cmp.Or(dir, configured)
	if hasData, _ := node.Formatted(vfs.OS(false), dir); !hasData || Exists(filepath.Join(dir, wholeBlockFile)) {
		return read(wholeBlock)
	}
	if Exists(filepath.Join(dir, SecretsName)) {
		return earlier, nil
	}
	if whole, err := read(withoutLogKeys); err != nil || whole.listens(Protects) || whole.advertises(Protects) {
		return whole, err
	}
	return earlier, nil
}

// advertises reports whether the block advertises a listener with such a protocol.
func (b *imageBlock) advertises(with func(protocol string) bool) bool {
	return b.checkAdvertised(config.Layers{Static: b.settings.Layer()}, nil, b.sources, with) != nil
}

// holdsBack reports whether a key must not be set from a source that earlier releases did not read.
func (b *imageBlock) holdsBack(key, source string) bool {
	held := b.reading == plainKeys || b.reading == withoutLogKeys && strings.HasPrefix(key, "log.")
	if held {
		b.held[source] = true
	}
	return held
}

// heldBackNotices returns a notice for each source that has been held back.
func (b *imageBlock) heldBackNotices() (notices []string) {
	for _, source := range slices.Sorted(maps.Keys(b.held)) {
		remedy := "set KAFKA_LISTENERS and KAFKA_ADVERTISED_LISTENERS"
		if name, ok := strings.CutPrefix(source, bitnamiPrefix); ok {
			remedy = "rename it to KAFKA_" + name
		} else if filepath.IsAbs(source) {
			remedy = "put its settings into KAFKA_ variables"
		}
		notices = append(notices, "ignoring "+source+", as this node always has: to apply it, "+remedy)
	}
	return notices
}
