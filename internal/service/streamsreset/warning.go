package streamsreset

import (
	"context"
	"fmt"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

// Warning returns what a user has to know before moving or deleting only the offsets of a group, without a full stop. It
// returns "" unless the group is a stream application with state, or that could not be checked.
func (c *Client) Warning(ctx context.Context, group string) string {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	remedy := diagnose.Command("streams", "reset", group)
	changelog, err := c.findChangelog(ctx, group)
	if err != nil {
		return fmt.Sprintf(`could not check whether group %q is a stream application with state: %v; if it is, use "%s"`,
			group, err, remedy)
	}
	if changelog == nil {
		return ""
	}
	has := "has"
	if changelog.Action == Undecided {
		has = "may have"
	}
	return fmt.Sprintf(`group %q is a stream application that %s state in topic %s: the state stays, `+
		`so records that are read again count twice; to start over, use "%s"`, group, has, changelog.Name, remedy)
}

// findChangelog returns one of a group's changelogs, or else a topic that may be one, or nil.
func (c *Client) findChangelog(ctx context.Context, group string) (*Topic, error) {
	possible, err := c.mayHaveState(ctx, group)
	if err != nil || !possible {
		return nil, err
	}
	s, err := c.survey(ctx, Request{Application: group})
	if err != nil || !canBeApplication(s.app.group) {
		return nil, err
	}
	isApplication := s.app.declared || s.app.timed
	var doubtful *Topic
	for _, t := range s.judgeAll(ctx) {
		switch {
		case t.Kind != streamsapp.Changelog:
		case t.Action == Delete:
			return &t, nil
		case t.Action == Undecided && isApplication:
			doubtful = &t
		}
	}
	return doubtful, ctx.Err()
}

// mayHaveState spares ordinary groups the survey, which needs more requests and more permissions.
func (c *Client) mayHaveState(ctx context.Context, group string) (bool, error) {
	commits, err := c.commits(ctx, group)
	if err != nil {
		return false, err
	}
	for _, commit := range commits {
		if streamsapp.HoldsStreamTime(*commit.Metadata) {
			return true, nil
		}
	}
	topics, err := c.admin.Topics(ctx)
	if err != nil {
		return false, err
	}
	for _, t := range topics {
		if kind, _ := streamsapp.ParseName(group, t.Name); kind == streamsapp.Changelog && !manifest.IsJournal(t.Name) {
			return true, nil
		}
	}
	return false, nil
}
