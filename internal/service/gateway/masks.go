package gateway

import (
	"net/http"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

func (c *call) maskRules() ([]browse.MaskRule, error) {
	if c.Masks == nil {
		return nil, nil
	}
	rules, err := c.Masks()
	if err != nil {
		return nil, httpapi.NewError(http.StatusServiceUnavailable, err.Error())
	}
	return rules, nil
}

// refuseMasked keeps a client with masks from the consumers of the v2 API, whose formats promise the bytes of the records.
func (c *call) refuseMasked() error {
	rules, err := c.maskRules()
	if browse.MasksUserData(rules) {
		return httpapi.NewError(40301, "the console masks records for this session, so it cannot use consumers: "+
			"read /v1/topics/TOPIC/records, or send a password or a token instead of the console's cookie")
	}
	return err
}
