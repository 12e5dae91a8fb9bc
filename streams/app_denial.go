package streams

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// adviseOnDenial adds the command that grants the permissions to an error with which the brokers have denied a request.
func (in *instance) adviseOnDenial(err error) error {
	id := in.config.ApplicationID
	transactions := fmt.Sprintf("--right 'write=transactional-id:%s-*'", id)
	switch {
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		return streamhook.Advise(err, "exactly-once processing needs an ACL: "+allowAdvice(transactions)+lastRemedy())
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		err = fmt.Errorf("%w (group %s)", err, id)
	case !errors.Is(err, kerr.TopicAuthorizationFailed):
		return err
	}
	grants := append([]string{"--group " + id}, in.topicGrants()...)
	grants = append(grants, fmt.Sprintf("--consume '%[1]s-*' --produce '%[1]s-*' --right 'create=%[1]s-*' --right 'delete=%[1]s-*' "+
		"--right 'alter-configs=%[1]s-*'", id))
	if !in.config.AtLeastOnce {
		grants = append(grants, transactions)
	}
	remedy := "to grant what the application needs, " + allowAdvice(grants...)
	if _, choosesOutputs := in.topology.fixedOutputs(); choosesOutputs {
		remedy += ", with --produce for each topic that a function chooses"
	}
	return streamhook.Advise(err, remedy)
}

func allowAdvice(grants ...string) string {
	return fmt.Sprintf(`run "gregor user allow USER %s"`, strings.Join(grants, " "))
}

// topicGrants returns the flags of "gregor user allow" for the inputs and outputs that are known.
func (in *instance) topicGrants() (grants []string) {
	for _, n := range in.topology.nodes {
		if n.kind != sourceNode || n.internal {
			continue
		}
		topics := n.topics
		if layout := in.layout.Load(); layout != nil {
			topics = layout.topicsOf(n, in.config) // with those that a pattern matches
		}
		for _, topic := range topics {
			grants = append(grants, "--consume "+topic)
		}
	}
	for _, topic := range in.knownOutputs() {
		grants = append(grants, "--produce "+topic)
	}
	slices.Sort(grants)
	return grants
}

// missingSource is the error for a source topic that the list of all topics lacks.
type missingSource struct{ topic string }

func (e missingSource) Error() string {
	return fmt.Sprintf("streams: source topic %s does not exist", e.topic)
}

// unlessHidden replaces a missingSource by the brokers' answer for that topic: their list also leaves out the topics that they deny.
func (in *instance) unlessHidden(ctx context.Context, err error) error {
	missing, isMissing := errors.AsType[missingSource](err)
	if !isMissing {
		return err
	}
	topics, askErr := in.brokers.CurrentTopics(ctx, []string{missing.topic})
	if askErr != nil {
		return fmt.Errorf("streams: source topic %s: %w", missing.topic, askErr)
	}
	if denial := topics[missing.topic].Err; errors.Is(denial, kerr.TopicAuthorizationFailed) {
		return brokers.Permanent(fmt.Errorf("streams: source topic %s: %w", missing.topic, denial))
	}
	return err
}
