package continuous

// This file gives a statement that is about to be stored the columns of its topics.

import (
	"context"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// Table implements tables.Catalog. It keeps the columns that the configuration has. A new statement may also use those of a new sample.
func (c *Completion) Table(ctx context.Context, name syntax.Name) (*tables.Table, error) {
	kept := c.chosenTables()
	isChosen := kept != ""
	if !isChosen && c.keepsVersion() {
		kept = c.Stored[wire.QueryTablesOption]
	}
	frozen, err := tables.Thaw(kept, c.version)
	if err != nil {
		return nil, refuse("%s: %v", wire.QueryTablesOption, err)
	}
	t := frozen.Find(name)
	isGiven := isChosen && t != nil
	if t == nil || !isChosen && c.wantsNewColumns() {
		sampled, err := c.Cluster.Table(ctx, name)
		if err != nil {
			return nil, err
		}
		sampled.AddColumnsOf(Expected(c.Others, sampled.Name)) // a stream has its new columns only in the records to come
		if t == nil {
			t, sampled.Version, sampled.IsSealed = sampled, c.version, c.isMasked(ctx, sampled.Name)
		} else if err := c.extend(ctx, t, sampled); err != nil {
			return nil, err
		}
	}
	if isChosen && c.found == nil {
		c.found = []string{kept}
	}
	if !isGiven {
		c.found = append(c.found, t.Frozen())
	}
	return t, nil
}

// isMasked reports whether * must not pass on a topic's unknown fields.
func (c *Completion) isMasked(ctx context.Context, topic string) bool {
	rules, _ := browse.ParseMaskRules(c.Masks) // the node has checked them
	for known := 0; known < len(rules); {
		known = len(rules)
		for _, config := range c.Others { // a copy can be copied again
			rules = MaskOutput(ctx, rules, config)
		}
	}
	return c.version.Has(planversion.OpenStars) && browse.MaskedFields(rules, topic) != nil
}

// extend adds the columns of a new sample. A ROW that is in a store cannot gain fields, and that must not prevent other changes.
func (c *Completion) extend(ctx context.Context, t, sampled *tables.Table) (err error) {
	t.Extend(sampled)
	hasBegun := c.keepsVersion() && !c.isAnew
	if hasBegun && c.IsIdle {
		hasBegun, err = HasOffsets(ctx, c.Cluster, c.Stored)
	}
	if !hasBegun || c.Stored[storesOption] == "0" {
		t.ExtendRows(sampled)
	}
	if !hasBegun {
		t.WidenDecimals(sampled)
	}
	return err
}

func (c *Completion) wantsNewColumns() bool {
	return c.Given[wire.QueryOption] != c.Stored[wire.QueryOption] || c.Given[ResampleOption] != "" || c.isAnew
}
