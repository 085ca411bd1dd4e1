package ui

import (
	"maps"
	"net/url"
	"strconv"
	"strings"
)

// pager describes one page of a list. Paging bounds the size of every response.
type pager struct {
	// First and Last count from 1.
	First, Last, Total int
	Previous, Next     string
}

// paginate returns the page that a query parameter selects, or the nearest one.
func paginate[T any](items []T, size int, query url.Values, parameter string) ([]T, pager) {
	pages := max(1, (len(items)+size-1)/size)
	number, _ := strconv.Atoi(query.Get(parameter))
	number = min(max(number, 1), pages)
	linkTo := func(number int) string {
		if number < 1 || number > pages {
			return ""
		}
		changed := url.Values{}
		maps.Copy(changed, query)
		changed.Set(parameter, strconv.Itoa(number))
		return "?" + changed.Encode()
	}
	first, last := (number-1)*size, min(number*size, len(items))
	return items[first:last], pager{First: first + 1, Last: last, Total: len(items), Previous: linkTo(number - 1), Next: linkTo(number + 1)}
}

// filter is the search field of a list.
type filter struct{ Label, Text string }

// matches reports whether each word of the filter occurs in one of the fields, ignoring case.
func (f filter) matches(fields ...string) bool {
	if f.Text == "" {
		return true
	}
	text := strings.ToLower(strings.Join(fields, " "))
	for word := range strings.FieldsSeq(strings.ToLower(f.Text)) {
		if !strings.Contains(text, word) {
			return false
		}
	}
	return true
}

// excerpt is the start of a list.
type excerpt struct {
	Items []string
	More  int
}

func excerptOf(items []string, limit int) excerpt {
	return excerpt{Items: items[:min(len(items), limit)], More: max(len(items)-limit, 0)}
}
