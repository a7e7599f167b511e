package sqsapi

import (
	"encoding/base64"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
)

// pageMax bounds the queues in one response (SQS-22).
const pageMax = 1000

// pageTokenPrefix starts a decoded NextToken, and the last name of the previous page follows it. So any node
// can continue a list, and queues that come and go meanwhile shift no other.
const pageTokenPrefix = "after:"

// PageInput has the members of an action that lists queues in the byte order of their names.
type PageInput struct {
	MaxResults *int
	NextToken  string
}

// page returns the name after which the page begins, and how many names it may have.
func (p *PageInput) page() (after string, limit int, err error) {
	if limit = pageMax; p.MaxResults != nil {
		limit = *p.MaxResults
	}
	if limit < 1 || limit > pageMax {
		return "", 0, invalidParameterValue.errorf("MaxResults is %d, and must be 1 to %d", limit, pageMax)
	}
	if p.NextToken == "" {
		return "", limit, nil
	}
	token, err := base64.RawURLEncoding.DecodeString(p.NextToken)
	after, ok := strings.CutPrefix(string(token), pageTokenPrefix)
	if err != nil || !ok || model.PathElement(after) != nil {
		return "", 0, invalidParameterValue.errorf("invalid NextToken; pass the one of the previous response unchanged")
	}
	return after, limit, nil
}

// nextToken returns the NextToken of a page of names. A client that gave no MaxResults gets none.
func (p *PageInput) nextToken(names []string, more bool) string {
	if !more || p.MaxResults == nil {
		return ""
	}
	return base64.RawURLEncoding.EncodeToString([]byte(pageTokenPrefix + names[len(names)-1]))
}

func (c *call) queueURLs(names []string) []string {
	base, urls := c.queueURL(""), make([]string, len(names))
	for i, name := range names {
		urls[i] = base + name
	}
	return urls
}
