package browser

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var screenshots = flag.String("screenshots", "", "directory to save screenshots of the web UI in")

// Page is a browser tab. Its methods wait for the elements that they need, and fail the test.
type Page struct {
	t             *testing.T
	connection    *connection
	session       string
	width, height int
}

// Start opens a tab of 1440 by 900 pixels. A script error on any page fails the test.
func Start(t *testing.T) *Page {
	t.Helper()
	p := &Page{t: t, connection: launch(t)}
	var target struct{ TargetID, SessionID string }
	p.call("Target.createTarget", params{"url": "about:blank"}, &target)
	p.call("Target.attachToTarget", params{"targetId": target.TargetID, "flatten": true}, &target)
	p.session = target.SessionID
	p.call("Runtime.enable", params{}, nil)
	p.call("Log.enable", params{}, nil)
	p.call("Emulation.setFocusEmulationEnabled", params{"enabled": true}, nil)
	p.Resize(1440, 900)
	t.Cleanup(func() {
		p.connection.mu.Lock()
		defer p.connection.mu.Unlock()
		assert.Empty(t, p.connection.problems, "errors in the browser")
	})
	return p
}

// For returns the same tab for a subtest.
func (p *Page) For(t *testing.T) *Page {
	same := *p
	same.t = t
	return &same
}

func (p *Page) call(method string, arguments params, result any) {
	p.t.Helper()
	require.NoError(p.t, p.connection.call(p.session, method, arguments, result))
}

// Resize sets the size of the viewport.
func (p *Page) Resize(width, height int) {
	p.t.Helper()
	p.width, p.height = width, height
	p.call("Emulation.setDeviceMetricsOverride", params{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}, nil)
}

// SetColorScheme selects "light" or "dark".
func (p *Page) SetColorScheme(scheme string) {
	p.t.Helper()
	p.call("Emulation.setEmulatedMedia", params{"features": []params{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
}

// Open loads a URL.
func (p *Page) Open(url string) {
	p.t.Helper()
	p.navigate(func() { p.call("Page.navigate", params{"url": url}, nil) })
}

// Follow clicks a link and waits for the next page.
func (p *Page) Follow(selector string) {
	p.t.Helper()
	p.navigate(func() { p.Click(selector) })
}

func (p *Page) navigate(start func()) {
	p.t.Helper()
	p.Eval("window.left = true")
	start()
	p.Wait("!window.left && document.readyState === 'complete'")
}

// Eval returns the value of a JavaScript expression. Arguments replace its %s as JSON.
func (p *Page) Eval(expression string, arguments ...any) any {
	p.t.Helper()
	value, err := p.eval(expand(expression, arguments))
	require.NoError(p.t, err)
	return value
}

func expand(expression string, arguments []any) string {
	if len(arguments) == 0 {
		return expression
	}
	quoted := make([]any, len(arguments))
	for n, argument := range arguments {
		quoted[n], _ = json.Marshal(argument)
	}
	return fmt.Sprintf(expression, quoted...)
}

func (p *Page) eval(expression string) (any, error) {
	var reply struct {
		Result           struct{ Value any }
		ExceptionDetails json.RawMessage
	}
	err := p.connection.call(p.session, "Runtime.evaluate", params{"expression": expression, "returnByValue": true, "awaitPromise": true, "userGesture": true}, &reply)
	if err == nil && reply.ExceptionDetails != nil {
		err = errors.New(string(reply.ExceptionDetails))
	}
	return reply.Result.Value, err
}

// Wait waits until an expression is true.
func (p *Page) Wait(expression string, arguments ...any) {
	p.t.Helper()
	expression = expand(expression, arguments)
	for deadline := time.Now().Add(timeout); ; time.Sleep(100 * time.Millisecond) {
		value, err := p.eval("Boolean(" + expression + ")")
		if value == true {
			return
		}
		if time.Now().After(deadline) {
			text, _ := p.eval("document.body.innerText")
			p.t.Fatalf("timed out waiting for %s (%v); the page shows:\n%v", expression, err, text)
		}
	}
}

// WaitText waits until a visible element contains a text.
func (p *Page) WaitText(selector, text string) {
	p.t.Helper()
	p.Wait("[...document.querySelectorAll(%s)].some(e => e.checkVisibility() && e.innerText.includes(%s))", selector, text)
}

// Text returns the visible text of an element.
func (p *Page) Text(selector string) string {
	p.t.Helper()
	p.Wait("document.querySelector(%s)", selector)
	text, _ := p.Eval("document.querySelector(%s).innerText", selector).(string)
	return text
}

// Click clicks an element once a user could: when it is enabled and nothing covers it.
func (p *Page) Click(selector string) { p.t.Helper(); p.click(selector, 1) }

// DoubleClick clicks an element twice.
func (p *Page) DoubleClick(selector string) { p.t.Helper(); p.click(selector, 2) }

// click checks and clicks in one evaluation, so that a live update cannot move the element between.
func (p *Page) click(selector string, times int) {
	p.t.Helper()
	p.Wait(`(() => {
		const element = document.querySelector(%s);
		if (!element || element.matches(":disabled")) return false;
		element.scrollIntoView({block: "nearest"});
		const box = element.getClientRects()[0];
		if (!box || !element.contains(document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2))) return false;
		element.focus();
		for (let n = 0; n < %s; n++) element.click();
		return true;
	})()`, selector, times)
}

// Fill replaces the text of an input.
func (p *Page) Fill(selector, text string) {
	p.t.Helper()
	p.Click(selector)
	p.Eval("document.activeElement.select()")
	p.Type(text)
}

// Type inserts text at the focus.
func (p *Page) Type(text string) {
	p.t.Helper()
	p.call("Input.insertText", params{"text": text}, nil)
}

// Press presses "Enter", "Escape", "Tab", "ArrowDown", "ArrowUp" or "/".
func (p *Page) Press(key string) {
	p.t.Helper()
	event := params{
		"type": "keyDown", "key": key, "text": map[string]string{"Enter": "\r", "/": "/"}[key],
		"windowsVirtualKeyCode": map[string]int{"Tab": 9, "Enter": 13, "Escape": 27, "ArrowUp": 38, "ArrowDown": 40, "/": 191}[key],
	}
	p.call("Input.dispatchKeyEvent", event, nil)
	event["type"] = "keyUp"
	p.call("Input.dispatchKeyEvent", event, nil)
}

// Screenshot saves NAME.png if the test runs with -screenshots. It shows the whole page, unless a
// dialog is open.
func (p *Page) Screenshot(name string) {
	p.t.Helper()
	if *screenshots == "" {
		return
	}
	if height, _ := p.Eval("document.querySelector('dialog[open]') ? 0 : document.documentElement.scrollHeight").(float64); int(height) > p.height {
		defer p.Resize(p.width, p.height)
		p.Resize(p.width, int(height))
	}
	var image struct{ Data []byte }
	p.call("Page.captureScreenshot", params{}, &image)
	require.NoError(p.t, os.MkdirAll(*screenshots, 0o755))
	require.NoError(p.t, os.WriteFile(filepath.Join(*screenshots, name+".png"), image.Data, 0o644))
}
