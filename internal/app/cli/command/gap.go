package command

import (
	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/service/follow"
)

// GapFlag adds the flag --on-gap to a command that reads a topic. Without the flag, the policy stays empty.
func GapFlag(c *cobra.Command, policy *follow.Policy) {
	c.Flags().Var(gapValue{policy}, "on-gap", "`ACTION` if records were deleted unread: continue (the default) or stop")
	CompleteValues(c, "on-gap", string(follow.Continue), string(follow.Stop))
}

type gapValue struct{ policy *follow.Policy }

func (v gapValue) String() string { return string(*v.policy) }
func (v gapValue) Type() string   { return "string" }

func (v gapValue) Set(text string) (err error) {
	*v.policy, err = follow.ParsePolicy(text)
	return err
}
