package notify

import (
	"regexp"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/problem/notice"
)

// The limits, in characters. With its link and priority, a message stays within Discord's 2,000 and ntfy's 4,096 bytes.
const (
	maxTitle = 200
	maxBody  = 1500
	maxBytes = 3500
)

// Message is a notification in plain text.
type Message struct {
	Title string
	// Lines must each start with text of Ichor's own, because markup at the start of a line is kept.
	Lines    []string
	Priority notice.Priority
	// Link is a URL from the agent's flags, or "". Unlike other text it is sent as it is.
	Link string
}

var (
	lookalikes = strings.NewReplacer("<", "‹", ">", "›", "@", "＠", "*", "∗", "~", "∼", "`", "'", "||", "| |",
		"](", "] (", "][", "] [", "://", "[:]//", "&#", "& #")
	// An underscore inside a word, as in vm.max_map_count, has no effect.
	emphasis = regexp.MustCompile(`(^|[^\pL\pN_])_+`)
)

// plain replaces what any chat service would read as markup, a link or a mention. Escapes would
// differ for each service, and the service behind a webhook is unknown.
func plain(text string) string {
	return emphasis.ReplaceAllString(lookalikes.Replace(printable.Text(text)), "$1＿")
}

// Render returns the title and the body as they are sent.
func (m Message) Render() (title, body string) {
	lines := xslices.Map(m.Lines, plain)
	body = printable.Truncate(strings.Join(lines, "\n"), maxBody)
	if len(body) > maxBytes {
		body = strings.ToValidUTF8(body[:maxBytes], "") + "…"
	}
	if m.Link != "" {
		body = strings.TrimPrefix(body+"\nDetails: "+m.Link, "\n")
	}
	return printable.Truncate(plain(m.Title), maxTitle), body
}
