package soak

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"time"

	"go.yaml.in/yaml/v3"
)

// Record is a history as data. Its replay takes no choice from the generator, so it survives new events and weights.
type Record struct {
	// Seed determines only latencies, and when workloads scale and flap.
	Seed uint64 `yaml:"seed"`
	// Setup has the shape and the features of the clusters.
	Setup  Choices `yaml:"setup,flow"`
	Events []Event `yaml:"events"`
	// Operator has the choices that are made once the faults have stopped.
	Operator Choices `yaml:"operator,flow,omitempty"`
}

// Event is one entry of a [Record].
type Event struct {
	// Do is a name from [actions], or from [interruptions] within an aimed event.
	Do string `yaml:"do"`
	// After is the time that passes before it.
	After time.Duration `yaml:"after,omitempty"`
	With  Choices       `yaml:"with,flow,omitempty"`
	// Interruptions are those of an aimed event.
	Interruptions []Event `yaml:"interruptions,omitempty"`
}

// Choices are the details of an event, by name. A missing one means no, zero, or the first option.
type Choices map[string]string

// String returns the record as YAML.
func (h *Record) String() string {
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	if err := encoder.Encode(h); err != nil {
		panic(err)
	}
	return text.String()
}

// chooser records the choices of one event, or replays them. Each method takes the value that the generator
// has drawn, which a replay ignores. The zero value, which scenarios have, records nothing.
type chooser struct {
	replays     bool
	given, made Choices
	// asked counts the uses of each name.
	asked map[string]int
}

// chooseFrom begins the next set of choices. It returns the map in which they are recorded.
func (r *run) chooseFrom(given Choices) Choices {
	r.choose = chooser{replays: r.replay != nil, given: given, made: Choices{}, asked: map[string]int{}}
	return r.choose.made
}

// decide returns the value of a choice, and records it unless it is the default.
func (c *chooser) decide(name, drawn, byDefault string, valid func(string) bool) string {
	if c.made == nil {
		return drawn
	}
	c.asked[name]++
	if n := c.asked[name]; n > 1 {
		name = fmt.Sprintf("%s (%d)", name, n)
	}
	value := drawn
	if c.replays {
		value = c.given[name]
	}
	if !valid(value) {
		value = byDefault
	}
	if value != byDefault {
		c.made[name] = value
	}
	return value
}

func (c *chooser) flag(name string, drawn bool) bool {
	text := map[bool]string{true: "set"}
	return c.decide(name, text[drawn], "", func(value string) bool { return value == "set" }) != ""
}

func (c *chooser) number(name string, drawn int) int {
	n, _ := strconv.Atoi(c.decide(name, strconv.Itoa(drawn), "0", parses(strconv.Atoi)))
	return n
}

func (c *chooser) duration(name string, drawn time.Duration) time.Duration {
	d, _ := time.ParseDuration(c.decide(name, drawn.String(), "0s", parses(time.ParseDuration)))
	return d
}

// option returns one of the options, of which drawn is an index. It is always recorded, so that their order may change.
func (c *chooser) option(name string, drawn int, options ...string) string {
	value := c.decide(name, options[drawn], "", func(value string) bool { return slices.Contains(options, value) })
	if value == "" {
		return options[0]
	}
	return value
}

func parses[T any](parse func(string) (T, error)) func(string) bool {
	return func(text string) bool {
		_, err := parse(text)
		return err == nil
	}
}

// oneIn chooses yes in one of n cases.
func (r *run) oneIn(n int, name string) bool { return r.choose.flag(name, r.lot.IntN(n) == 0) }

// oneOf chooses an option. One that is listed twice is twice as likely.
func (r *run) oneOf(name string, options ...string) string {
	return r.choose.option(name, r.lot.IntN(len(options)), options...)
}

// seconds chooses a time of at least least, and less than least+spread, seconds.
func (r *run) seconds(name string, least, spread int) time.Duration {
	return r.choose.duration(name, time.Duration(least+r.lot.IntN(spread))*time.Second)
}

// callsFromNow chooses a number of calls from 1 to most.
func (r *run) callsFromNow(most int) int { return max(1, r.choose.number("calls", 1+r.lot.IntN(most))) }
