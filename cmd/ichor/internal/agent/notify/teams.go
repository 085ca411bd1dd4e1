package notify

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// teamsWorkflow returns the address of the Teams workflow that a receiver's URL names, or "".
// Shoutrrr supports workflows from v0.16, and then refuses to load the URLs of retired connectors.
// Both its form and the shorter teams+https:// are accepted here.
func teamsWorkflow(line string, query url.Values) string {
	address := cmp.Or(query.Get("host"), strings.TrimPrefix(line, "teams+"))
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || !strings.Contains(u.Path, "/workflows/") {
		return ""
	}
	return address
}

// postCard posts a message as an Adaptive Card. A text block does not keep single line breaks.
func postCard(address, title, body string) error {
	type object = map[string]any
	blocks := []object{{"type": "TextBlock", "text": title, "wrap": true, "weight": "Bolder"}}
	for line := range strings.Lines(body) {
		blocks = append(blocks, object{"type": "TextBlock", "text": strings.TrimSpace(line), "wrap": true, "spacing": "Small"})
	}
	card, _ := json.Marshal(object{"type": "message", "attachments": []object{{
		"contentType": "application/vnd.microsoft.card.adaptive",
		"content":     object{"type": "AdaptiveCard", "version": "1.2", "body": blocks},
	}}}) // These types always encode.
	// A redirect would turn the POST into a GET that appears to succeed.
	client := http.Client{Timeout: time.Minute, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	response, err := client.Post(address, "application/json", bytes.NewReader(card))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("HTTP %d", response.StatusCode)
	}
	return nil
}
