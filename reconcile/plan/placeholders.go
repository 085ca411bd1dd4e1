package plan

import (
	"regexp"
	"strings"

	"ichor.maesh.dev/problem/remedy"
)

// word matches a whole machine name, so that cp-1 is not found in cp-10.
var word = regexp.MustCompile(`[\w-]+(\.[\w-]+)*`)

func replaceWord(text, from, to string) string {
	if !strings.Contains(text, from) {
		return text
	}
	return word.ReplaceAllStringFunc(text, func(found string) string {
		if found == from {
			return to
		}
		return found
	})
}

// named puts the machine's name into the commands that its messages advise.
func (m Machine) named() Machine {
	for _, text := range []*string{&m.Message, &m.AtUpgrade, &m.Never} {
		*text = replaceWord(*text, string(remedy.Machine), m.Name)
	}
	return m
}

// sharedTexts groups the machines whose texts differ only in their own names.
type sharedTexts struct {
	groups    []*sharedText
	byPattern map[string]*sharedText
}

// sharedText has the text of the first of its machines.
type sharedText struct {
	machines []string
	text     string
	// namesMachine is set if the text is different for the other machines.
	namesMachine bool
}

func (s *sharedTexts) add(machine, text string) {
	pattern := replaceWord(text, machine, string(remedy.Machine))
	group := s.byPattern[pattern]
	if group == nil {
		group = &sharedText{text: text, namesMachine: pattern != text}
		if s.byPattern == nil {
			s.byPattern = map[string]*sharedText{}
		}
		s.byPattern[pattern] = group
		s.groups = append(s.groups, group)
	}
	group.machines = append(group.machines, machine)
}

func (s *sharedText) String() string {
	if s.namesMachine && len(s.machines) > 1 {
		return s.text + " (likewise for each of these machines)"
	}
	return s.text
}
