package gitsource

import (
	"bufio"
	"bytes"
	"context"
	"net/http"

	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/capability"
)

// multiACKSession restores the multi_ack capabilities, which Azure DevOps requires and go-git's HTTP
// client removes unless a process-wide variable is changed. They are safe to use because a fetch
// has a single round, whose ACK lines are skipped.
type multiACKSession struct{ session }

type advertisementKey struct{}

func (s multiACKSession) AdvertisedReferencesContext(ctx context.Context) (*packp.AdvRefs, error) {
	var start []byte
	refs, err := s.session.AdvertisedReferencesContext(context.WithValue(ctx, advertisementKey{}, &start))
	if err != nil {
		return nil, err
	}
	_, offered, _ := bytes.Cut(start, []byte{0})
	offered, _, _ = bytes.Cut(offered, []byte("\n"))
	for word := range bytes.FieldsSeq(offered) {
		if c := capability.Capability(word); c == capability.MultiACK || c == capability.MultiACKDetailed {
			if err := refs.Capabilities.Set(c); err != nil {
				return nil, err
			}
		}
	}
	return refs, nil
}

// keepAdvertisement gives the start of a response to the multiACKSession that requested it.
func keepAdvertisement(request *http.Request, response *http.Response) {
	if start, ok := request.Context().Value(advertisementKey{}).(*[]byte); ok {
		body := bufio.NewReader(response.Body)
		peeked, _ := body.Peek(body.Size()) // The decoder reports a short response.
		*start, response.Body = bytes.Clone(peeked), boundedBody{body, response.Body}
	}
}
