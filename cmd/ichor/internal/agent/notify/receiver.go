// Package notify sends plain text to the services that Shoutrrr supports. A receiver's URL is a
// secret, so no error of this package contains text from Shoutrrr or from the receiver.
package notify

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/nicholas-fedor/shoutrrr/pkg/router"
	"github.com/nicholas-fedor/shoutrrr/pkg/types"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/problem/notice"
)

const (
	maxReceivers = 16
	// maxOpenCalls bounds the calls that a hung receiver holds: Shoutrrr cannot cancel one.
	maxOpenCalls = 8
)

// titled are the services that show a title. The others get it as the first line.
var titled = []string{"ntfy", "smtp", "slack", "discord", "teams", "gotify", "pushover"}

// priorities holds, for each service that has priorities, its values from low to urgent. The others
// get a line in an alarm. Pushover's highest would repeat until someone acknowledges it.
var priorities = map[string][4]string{"ntfy": {"2", "3", "4", "5"}, "gotify": {"2", "5", "8", "10"}, "pushover": {"-1", "0", "1", "1"}}

// Receiver is one URL. Only one goroutine may use it at a time.
type Receiver struct {
	// Name identifies the receiver in logs, such as "ntfy (line 2)".
	Name string

	url, service string
	// workflow is the address of a Teams workflow, which is called without Shoutrrr.
	workflow string
	// query has the parameters of the URL, which take precedence over a message's.
	query url.Values
	open  atomic.Int32
	// waiting is the text of the call that last timed out, and result receives its outcome.
	waiting string
	result  chan error
}

// Parse reads one URL per line, and registers them with the scrubber. It skips blank lines and
// comments, and contacts nothing.
func Parse(text string, scrubber *scrub.Scrubber) ([]*Receiver, error) {
	var receivers []*Receiver
	lines, err := userfile.Lines([]byte(text))
	if err != nil {
		return nil, err
	}
	for _, line := range lines {
		scrubber.Add(line.Text)
		urls := splitURLs(line.Text)
		for n, text := range urls {
			place := fmt.Sprintf("line %d", line.Number)
			if len(urls) > 1 {
				place += fmt.Sprintf(", URL %d", n+1)
			}
			scrubber.Add(text)
			r, err := newReceiver(text, scrubber)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", place, err)
			}
			r.Name = fmt.Sprintf("%s (%s)", r.service, place)
			receivers = append(receivers, r)
		}
	}
	if len(receivers) == 0 || len(receivers) > maxReceivers {
		return nil, fmt.Errorf("it has %d URLs, and must have 1 to %d", len(receivers), maxReceivers)
	}
	return receivers, nil
}

// nextURL matches a separator and the start of a URL. Its groups are the separator and the service.
var nextURL = regexp.MustCompile(`([\s,;]+)([a-z0-9]+)(?:\+[a-z]+)?://`)

// splitURLs separates the receivers on one line. A query may contain spaces, commas and https URLs.
func splitURLs(line string) (urls []string) {
	start := 0
	for _, match := range nextURL.FindAllStringSubmatchIndex(line, maxReceivers) {
		if _, unknown := new(router.ServiceRouter).NewService(line[match[4]:match[5]]); unknown == nil {
			urls, start = append(urls, line[start:match[2]]), match[4]
		}
	}
	return append(urls, line[start:])
}

func newReceiver(line string, scrubber *scrub.Scrubber) (*Receiver, error) {
	parsed, err := url.Parse(line)
	if err != nil {
		return nil, errors.New("not a URL; percent-encode special characters")
	}
	password, _ := parsed.User.Password()
	scrubber.Add(password)
	r := &Receiver{url: line, query: parsed.Query()}
	r.service, _, _ = strings.Cut(parsed.Scheme, "+")
	if r.service == "teams" {
		r.workflow = teamsWorkflow(line, r.query)
		scrubber.Add(r.workflow)
	}
	_, unknown := new(router.ServiceRouter).NewService(r.service)
	switch {
	case r.service == "http" || r.service == "https":
		return nil, fmt.Errorf("for a webhook, write generic+%s://, or teams+%[1]s:// for Teams", r.service)
	case unknown != nil || r.service == "logger":
		return nil, errors.New("unknown service; use a scheme such as slack, discord, ntfy, teams, smtp or generic+https")
	case r.service == "matrix", r.workflow != "": // Matrix logs in when it is initialized.
	case r.use(func(types.Service) error { return nil }) != nil:
		return nil, fmt.Errorf("not a valid %s URL", r.service)
	}
	return r, nil
}

// use calls f with a new instance of the service, because instances keep a message's parameters.
func (r *Receiver) use(f func(types.Service) error) (err error) {
	defer func() {
		if recover() != nil {
			err = errors.New("panic")
		}
	}()
	service, err := new(router.ServiceRouter).Locate(r.url)
	if err != nil {
		return err
	}
	return f(service)
}

// Send delivers a message. If ctx ends first, the call continues, and sending the same message
// again waits for it, so that a slow receiver gets no duplicate.
func (r *Receiver) Send(ctx context.Context, m Message) error {
	title, body := m.Render()
	if text := title + "\n" + body; r.waiting != text {
		if r.open.Load() >= maxOpenCalls {
			return errors.New("the receiver has not answered earlier messages")
		}
		params, body := r.format(m, title, body)
		result := make(chan error, 1)
		r.waiting, r.result = text, result
		r.open.Add(1)
		go func() {
			defer r.open.Add(-1)
			if r.workflow != "" {
				result <- postCard(r.workflow, title, body)
			} else {
				result <- r.use(func(s types.Service) error { return s.Send(body, &params) })
			}
		}()
	}
	select {
	case err := <-r.result:
		if r.waiting = ""; err != nil && r.service == "teams" && r.workflow == "" {
			return fmt.Errorf("%w; Microsoft has retired Teams connectors, so use teams+ and the URL of a workflow", classify(err))
		}
		return classify(err)
	case <-ctx.Done():
		return errors.New("the receiver did not answer in time")
	}
}

// format returns the parameters and the text that a rendered message has on the receiver's service.
func (r *Receiver) format(m Message, title, body string) (types.Params, string) {
	params := types.Params{}
	if levels, native := priorities[r.service]; native && !r.query.Has("priority") {
		params["priority"] = levels[m.Priority]
	} else if !native && m.Priority >= notice.High {
		body = "Priority: " + m.Priority.String() + "\n" + body
	}
	if r.service == "ntfy" && m.Link != "" && !r.query.Has("click") {
		params["click"] = m.Link
	}
	if !slices.Contains(titled, r.service) {
		return params, title + "\n" + body
	}
	params[types.TitleKey] = title
	return params, body
}

// causes maps phrases in Shoutrrr's errors, many of which wrap nothing, to safe messages.
var causes = [][2]string{
	{"connection refused", "the receiver refused the connection"},
	{"no such host", "the receiver's host name does not resolve"},
	{"dial tcp", "cannot connect to the receiver"},
	{"x509:", "the receiver's certificate is not trusted"},
	{"HTTP response to HTTPS client", "the receiver does not use TLS"},
	{"Client.Timeout", "the receiver did not answer in time"},
	{"error authenticating", "the receiver refused the credentials"},
}

// httpStatus matches "429 Too Many Requests", "HTTP 429" and ntfy's "(42901)".
var httpStatus = regexp.MustCompile(`(?: ([45]\d\d) [A-Z]|HTTP ([45]\d\d)\b|\(([45]\d\d)\d\d\))`)

// classify replaces an error with one of a fixed set.
func classify(err error) error {
	if err == nil {
		return nil
	}
	for _, cause := range causes {
		if strings.Contains(err.Error(), cause[0]) {
			return errors.New(cause[1])
		}
	}
	if m := httpStatus.FindStringSubmatch(err.Error()); m != nil {
		code, _ := strconv.Atoi(m[1] + m[2] + m[3])
		return fmt.Errorf("the receiver answered %d %s", code, http.StatusText(code))
	}
	return errors.New("the receiver did not accept the message")
}
