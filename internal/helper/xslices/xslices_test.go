package xslices

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func even(n int) bool { return n%2 == 0 }

func TestFilter(t *testing.T) {
	items := []int{1, 2, 3, 4}
	require.Equal(t, []int{2, 4}, Filter(items, even))
	require.Equal(t, []int{1, 2, 3, 4}, items)
	require.Nil(t, Filter([]int{1}, even))
}

func TestFind(t *testing.T) {
	items := []int{1, 2, 4}
	require.Same(t, &items[1], Find(items, even))
	require.Nil(t, Find([]int{1}, even))
}

func TestMap(t *testing.T) {
	require.Equal(t, []bool{false, true}, Map([]int{1, 2}, even))
	require.Nil(t, Map([]int{}, even))
}

func TestAppendNew(t *testing.T) {
	require.Equal(t, []int{2, 1, 3}, AppendNew([]int{2, 1}, 1, 3, 3))
	require.Nil(t, AppendNew[int](nil))
}

func TestCount(t *testing.T) {
	require.Equal(t, 2, Count([]int{1, 2, 4}, even))
}

func TestFirst(t *testing.T) {
	require.Equal(t, 2, First([]int{1, 2, 4}, even))
	require.Zero(t, First([]int{1}, even))
}

func TestWithout(t *testing.T) {
	require.Equal(t, []int{1, 1}, Without([]int{1, 2, 1}, []int{2, 3}))
	require.Nil(t, Without([]int{1}, []int{1}))
}
