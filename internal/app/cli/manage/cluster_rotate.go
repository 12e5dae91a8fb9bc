package manage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/rotation"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
)

// rotateAuthority is one run of "gregor cluster rotate-authority".
type rotateAuthority struct {
	*command.Connection
	dataDir, from                              string
	switchOver, finish, cancel, status, leaked bool
	without                                    []int32

	client rotation.Client
	own    auth.Holder
}

func clusterRotateAuthority(c *command.Connection) *cobra.Command {
	r := &rotateAuthority{Connection: c}
	cmd := &cobra.Command{
		Use:   "rotate-authority",
		Short: "Rotate the certificate authority (CA) of a secure cluster",
		Long: `Nodes and clients keep running. Without flags, the command makes all nodes trust a new CA as well. ` +
			`Give your clients the new ca.pem, and then --switch to the new CA. ` +
			`--finish drops the old one, with its invitations and delegation tokens. You can repeat each step.

Run this on a node's machine, as the user who runs the node, because it reads the node's keys.

With --leaked, the new key does not travel over the network. The command creates the directory of --from. ` +
			`Copy that to each node's machine, and run the same command there.

JSON fields: number, phase, old, new, leaked, retired, missed, tokens, bundle, ` +
			`nodes (node, serves, trusts, expires, stores_password, down, error).`,
		Example: `  gregor cluster rotate-authority
  gregor cluster rotate-authority --switch
  gregor cluster rotate-authority --finish
  gregor cluster rotate-authority --leaked --from new-keys`,
		Args: command.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return command.Interruptible(cmd, func(ctx context.Context) error { return r.run(ctx, cmd) })
		},
	}
	c.OutputFlag(cmd)
	dataDirFlag(cmd, &r.dataDir)
	f := cmd.Flags()
	f.BoolVar(&r.switchOver, "switch", false, "give the nodes certificates of the new CA")
	f.BoolVar(&r.finish, "finish", false, "stop trusting the old CA")
	f.BoolVar(&r.cancel, "cancel", false, "drop the new CA, before the switch")
	f.BoolVar(&r.status, "status", false, "only show what each node uses and trusts")
	f.BoolVar(&r.leaked, "leaked", false, "assume that strangers have the old key")
	f.StringVar(&r.from, "from", "", "use ca.pem and ca.key in `DIR`, or create it with new ones")
	f.Int32SliceVar(&r.without, "without", nil, "continue although `NODE` is down")
	cmd.MarkFlagsMutuallyExclusive("switch", "finish", "cancel", "status", "leaked")
	return cmd
}

func (r *rotateAuthority) run(ctx context.Context, cmd *cobra.Command) error {
	if err := r.CheckOutput(); err != nil {
		return err
	}
	if r.leaked && r.from == "" {
		return command.WrongUsage("--leaked needs --from DIR, in which you take the new key to the other nodes")
	}
	if err := r.findNode(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	status, err := r.client.Send(ctx, rotation.Command{})
	if err == nil && !r.status {
		status, err = r.step(ctx, status.Rotation)
	}
	if err != nil {
		return err
	}
	result := rotationResult{status, filepath.Join(r.client.Dir, pki.AuthorityFile)}
	return command.PrintResult(cmd, r.Output, result, func(w *strings.Builder) error { return r.write(w, result) })
}

func (r *rotateAuthority) findNode() (err error) {
	if r.Bootstrap != "" {
		return command.WrongUsage("this command works through the node on this machine: use --data-dir instead of --bootstrap")
	}
	if r.client.Dir, err = namedSecrets(r.Connection, r.dataDir); err != nil {
		return err
	}
	if _, r.own, err = openNodeSecrets(r.client.Dir); err != nil {
		return err
	}
	r.client.Node, err = host.LocalAddress(r.client.Dir)
	return err
}

// step starts the phase that the flags ask for, and waits for the nodes.
func (r *rotateAuthority) step(ctx context.Context, current metadata.Rotation) (status rotation.Status, err error) {
	switch {
	case r.switchOver:
		status, err = r.advance(ctx, current, metadata.RotationSwitched)
	case r.finish:
		status, err = r.advance(ctx, current, metadata.RotationFinished)
	case r.cancel:
		status, err = r.advance(ctx, current, metadata.RotationCancelled)
	case current.InProgress() && r.from == "":
		status.Rotation = current
	default:
		status, err = r.begin(ctx, current)
	}
	if err != nil {
		return status, err
	}
	othersWaitForOperator := status.Leaked && status.Phase == metadata.RotationTrusting
	return r.client.Await(ctx, func(id kafka.NodeID) bool { return id == r.own.Node || !othersWaitForOperator })
}

func (r *rotateAuthority) begin(ctx context.Context, current metadata.Rotation) (rotation.Status, error) {
	next, err := r.nextAuthority(current)
	if err != nil {
		return rotation.Status{}, err
	}
	if err := next.Try(r.own, nil); err != nil {
		return rotation.Status{}, err
	}
	return r.client.Begin(ctx, next, r.leaked)
}

func (r *rotateAuthority) nextAuthority(current metadata.Rotation) (*pki.Authority, error) {
	if r.from == "" {
		return pki.NewAuthority(r.own.Cluster)
	}
	if _, err := os.Lstat(r.from); !errors.Is(err, fs.ErrNotExist) {
		return r.readAuthority()
	}
	if current.InProgress() {
		return nil, fmt.Errorf("%s does not exist, and a rotation is in progress: copy the directory from the machine on which "+
			"it began, or else finish or --cancel it", r.from)
	}
	next, err := pki.NewAuthority(r.own.Cluster)
	if err != nil {
		return nil, err
	}
	return next, next.Export(r.from)
}

func (r *rotateAuthority) readAuthority() (*pki.Authority, error) {
	a, err := pki.ReadAuthority(r.from)
	if err != nil {
		return nil, fmt.Errorf("certificate authority in %s: %w", r.from, err)
	}
	return a, nil
}

func (r *rotateAuthority) advance(ctx context.Context, current metadata.Rotation, to metadata.RotationPhase) (rotation.Status, error) {
	c := rotation.Command{Phase: to, New: current.New}
	if r.from != "" {
		expected, err := r.readAuthority()
		if err != nil {
			return rotation.Status{}, err
		}
		c.New = expected.Fingerprint()
	}
	for _, id := range r.without {
		c.Without = append(c.Without, kafka.NodeID(id))
	}
	return r.client.Send(ctx, c)
}
