package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/serde"
)

// A serde for a registry writes the id of its schema into each key and value. Rows whose schema the registry has lost
// cannot be read, and a key with another id is another key. So the manifest has the ids, and a deploy checks them.

// maxEarlierFormats limits how many earlier formats of a store's values the manifest keeps.
const maxEarlierFormats = 16

// checkFormats finds the changes to formats that affect existing records. It notes the formats that old rows can have.
func (d *deploy) checkFormats(ctx context.Context) error {
	changes := ChangesBetween(d.before, d.now)
	for _, name := range slices.Sorted(maps.Keys(d.now.Stores)) {
		if old, returns := d.retired(name); returns {
			changes = append(changes, changesIn(map[string]stateFormat{name: old}, d.now.Stores)...)
		}
	}
	for _, c := range changes {
		if err := d.checkChange(ctx, c); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(d.now.Stores)) {
		old, known := d.before.Stores[name]
		if !known {
			old, known = d.retired(name)
		}
		f := d.now.Stores[name]
		if !known || !d.isIntact(old) || d.hasChange(name) || f.Kind != keyValueKind { // other rows expire
			continue
		}
		f.Earlier = old.Earlier
		if !sameFormat(old.Value, f.Value) {
			holds, err := d.holdsState(ctx, old)
			if err != nil {
				return err
			}
			f.Earlier = nil
			if holds {
				f.Earlier = earlierFormats(old, f.Value)
			}
			if field := returningField(old, f.Value); holds && field != "" {
				d.warn("a field is back, but the rows that the last version wrote have lost it", "store", name, "field", field)
			}
		}
		d.now.Stores[name] = f
	}
	return nil
}

// checkChange refuses a change, unless it loses nothing.
func (d *deploy) checkChange(ctx context.Context, c Change) error {
	d.dependsOnQuiet(c.Name)
	if d.wasRepartition(c.Name) {
		c.Remedy = "it still has records, so run a single instance of the last version until it has caught up, and stop it, " +
			"which empties the topic even while input arrives; otherwise, " + c.Remedy
	}
	if _, stays := d.now.Stores[c.Name]; stays {
		return d.refuseIfHeld(ctx, c)
	}
	isSpare, err := d.canBeReadAgain(ctx, c.before)
	if err != nil {
		return err
	}
	if !isSpare {
		return d.refuseIfHeld(ctx, c)
	}
	d.warn("the topology no longer has a table, whose topics still have its rows: delete its changelog if it will not return",
		"store", c.Name, "changelog", c.before.Topic)
	return nil
}

func sameFormat(a, b manifest.Format) bool {
	return a.Name == b.Name && slices.Equal(a.Fields, b.Fields)
}

// earlierFormats returns the formats other than the next one that the values of a store can have, oldest first.
func earlierFormats(old stateFormat, next manifest.Format) []manifest.Format {
	all := append(slices.Clone(old.Earlier), old.Value)
	all = slices.DeleteFunc(all, func(f manifest.Format) bool { return sameFormat(f, next) })
	return all[max(0, len(all)-maxEarlierFormats):]
}

// checkSchemas compares the schema ids of the state with the registry, and notes those that will be written.
func (d *deploy) checkSchemas(ctx context.Context) error {
	err := d.eachState(func(name string, old stateFormat, f *stateFormat) error {
		if err := d.findLostSchemas(ctx, name, old, f.Key, old.Key); err != nil {
			return err
		}
		err := d.findLostSchemas(ctx, name, old, f.Value, append(slices.Clone(f.Earlier), old.Value)...)
		if d.hasChange(name) {
			f.Earlier = nil // a change that is allowed once must not be refused at the next start
		}
		return err
	})
	if err != nil || d.refusal() != nil { // a refused start registers nothing
		return err
	}
	return d.eachState(func(name string, old stateFormat, f *stateFormat) error {
		if err := d.noteSchemaID(ctx, name, old, old.Key, &f.Key); err != nil {
			return err
		}
		return d.noteSchemaID(ctx, name, old, old.Value, &f.Value)
	})
}

// eachState lets visit change each store and repartition topic. old is its entry in the last manifest, or zero.
func (d *deploy) eachState(visit func(name string, old stateFormat, f *stateFormat) error) error {
	for _, states := range []struct{ before, now map[string]stateFormat }{
		{d.before.Stores, d.now.Stores}, {d.before.Repartitions, d.now.Repartitions},
	} {
		for _, name := range slices.Sorted(maps.Keys(states.now)) {
			old, f := states.before[name], states.now[name]
			if retired, returns := d.retired(name); returns {
				old = retired
			}
			if err := visit(name, old, &f); err != nil {
				return err
			}
			states.now[name] = f
		}
	}
	return nil
}

func (d *deploy) findLostSchemas(ctx context.Context, name string, old stateFormat, reader manifest.Format,
	written ...manifest.Format) error {
	registered, ok := reader.Serde.(serde.Registered)
	for _, f := range written {
		if !ok || f.SchemaID == 0 || f.Name != reader.Name {
			continue
		}
		known, err := askRegistry(ctx, name, func() (bool, error) { return registered.KnowsSchema(f.SchemaID) })
		if err == nil && !known {
			difference := fmt.Sprintf("its records have the schema id %d, which the registry no longer has", f.SchemaID)
			err = d.refuseIfHeld(ctx, Change{name, difference, schemaRemedy(f), old})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *deploy) noteSchemaID(ctx context.Context, name string, old stateFormat, written manifest.Format, f *manifest.Format) (err error) {
	registered, ok := f.Serde.(serde.Registered)
	if !ok {
		return nil
	}
	if f.SchemaID, err = askRegistry(ctx, name, registered.SchemaID); err != nil {
		return err
	}
	if written.SchemaID == 0 || written.SchemaID == f.SchemaID || !sameFormat(written, *f) || d.hasChange(name) {
		return nil
	}
	difference := fmt.Sprintf("its records have the schema id %d, but the registry now gives that schema the id %d",
		written.SchemaID, f.SchemaID)
	return d.refuseIfHeld(ctx, Change{name, difference, schemaRemedy(written), old})
}

func schemaRemedy(f manifest.Format) string {
	return fmt.Sprintf("use the registry that they were written with, or import the schema %s into this one with the id %d",
		f.Fingerprint(), f.SchemaID)
}

// askRegistry calls a method of a serde. That waits for the registry until the serde's own context ends, which need not
// be ctx.
func askRegistry[T any](ctx context.Context, name string, ask func() (T, error)) (none T, _ error) {
	var answer T
	done := make(chan error, 1)
	go func() {
		var err error
		answer, err = ask()
		done <- err
	}()
	select {
	case <-ctx.Done():
		return none, ctx.Err()
	case err := <-done:
		if err != nil {
			return none, brokers.Permanent(fmt.Errorf("the schemas of %s: %w", name, err))
		}
		return answer, nil
	}
}
