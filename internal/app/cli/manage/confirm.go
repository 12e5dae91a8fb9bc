package manage

import (
	"bufio"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// confirm says what a command is about to do, and returns an error unless the user types yes.
func confirm(cmd *cobra.Command, summary string) error {
	fmt.Fprintf(cmd.ErrOrStderr(), "%s\nType yes to continue: ", summary)
	if answer, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n'); strings.TrimSpace(answer) != "yes" {
		fmt.Fprintln(cmd.ErrOrStderr())
		return errors.New("nothing was changed: type yes, or add --yes")
	}
	return nil
}
