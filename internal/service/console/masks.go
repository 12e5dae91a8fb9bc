package console

import (
	"context"
	"net/http"
	"slices"

	"github.com/gregorhq/gregor/internal/service/browse"
)

// MaskRules returns the rules that apply to a user. Those for the secrets of connectors apply to all.
func (o *Options) MaskRules(ctx context.Context, client Client) ([]browse.MaskRule, error) {
	if len(o.Masks) == 0 || o.Host != nil && slices.Contains(o.Host.Roles(client), UnmaskedRole) {
		return browse.SecretRules, nil
	}
	rules := slices.Concat(browse.SecretRules, o.Masks)
	if o.MaskCopies == nil {
		return rules, nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	rules, err := o.MaskCopies(ctx, rules)
	if err != nil {
		return nil, &Error{Status: http.StatusServiceUnavailable, Code: "unavailable", Hint: "try again",
			Message: "it is not known which topics have copies of masked fields: " + err.Error()}
	}
	return rules, nil
}

// maskRules is MaskRules for the sender of the request.
func (c *call) maskRules() (_ []browse.MaskRule, err error) {
	if c.ownMasks == nil {
		c.ownMasks, err = c.MaskRules(c.ctx, c.Client)
	}
	return c.ownMasks, err
}

// mask returns the mask for a topic's records.
func (c *call) mask(topic string) (*browse.Mask, error) {
	rules, err := c.maskRules()
	if err != nil {
		return nil, err
	}
	return browse.NewMask(rules, topic, c.schemas()), nil
}

// refuseMasked returns an error if a topic has masked fields. It is for requests that copy records.
func (c *call) refuseMasked(topic, hint string) error {
	rules, err := c.maskRules()
	switch {
	case err != nil:
		return err
	case browse.MaskedFields(browse.SecretRules, topic) != nil:
		return conflict("masked", "use the command line", "the records of %s have the secrets of connectors", topic)
	case browse.MaskedFields(rules, topic) != nil:
		return conflict("masked", hint, "the records of %s have masked fields", topic)
	}
	return nil
}

// mayHideKey reports whether a key without its record must be hidden.
func (c *call) mayHideKey(topic string) bool {
	mask, err := c.mask(topic)
	return err != nil || mask.MayHideKey()
}
