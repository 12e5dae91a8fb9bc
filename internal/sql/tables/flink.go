package tables

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/sql/flink"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// DeclareFlink is like Declare, but the table then has only the declared columns, in their order. own is the script's declaration of the
// topic itself, or nil, so that the remedies in errors work here too.
func (t *Table) DeclareFlink(f *flink.Table, own *syntax.Declaration) {
	d, aliases := f.Source()
	isCompacted := t.Read == CurrentRows && !t.isTableByEvents
	if t.readsUpsertsByColumns(f) && (own == nil || own.Key == nil) {
		d.Key, t.IgnoresKeys = f.Written.Key, true
	}
	if own != nil {
		d = Amend(d, own)
	}
	key := value.Of(value.Bytes)
	if c := t.Column(KeyColumn); c.IsExtra {
		key = c.Type
	}
	t.Columns = newTable(t.Name, nil, key, value.Of(value.String)).Columns
	t.Flink, t.IsPolicyUnknown, t.hasTypes = f, false, false
	if f.Value.Format == flink.Raw { // it does not matter what the sample has taken the values for
		t.forgetValues()
	}
	if t.hasFlinkFormats() {
		t.HasPayload = t.HasPayload || f.Value.IncludesSchema // the masks depend on it
		t.Caveats = slices.DeleteFunc(slices.Clone(t.Caveats), func(caveat string) bool { return strings.Contains(caveat, hasNoFields) })
		if f.Key.Format != "" {
			t.keySchema, t.unreadKeys = nil, nil
		}
	}
	if f.IsUpsert {
		t.Read, t.isTableByEvents, t.IsReadDeclared = CurrentRows, false, true
	}
	t.Declare(d)
	for _, name := range aliases {
		t.Column(name).IsAlias = true
	}
	t.IgnoresKeys = t.IgnoresKeys && t.Read == CurrentRows
	t.identifyEvents(isCompacted)
	places := map[string]int{}
	for i, c := range f.Written.Columns {
		places[c.Name.Text] = i - len(f.Written.Columns) // the other columns have 0, and so come last
	}
	slices.SortStableFunc(t.Columns, func(a, b Column) int { return places[a.Name] - places[b.Name] })
}

// CheckAddresses rejects a table that names another cluster. registry is the URL of this one's, or empty.
func (c *Cluster) CheckAddresses(ctx context.Context, t *flink.Table, registry string) error {
	if t.Brokers == nil && t.Registries == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	brokers, err := c.Admin().Nodes.Addresses(ctx)
	if err != nil {
		return fmt.Errorf("list the brokers: %w", err)
	}
	seeds, _ := c.Client.OptValue(kgo.SeedBrokers).([]string)
	return t.CheckAddresses(slices.Concat(seeds, brokers), registry)
}
