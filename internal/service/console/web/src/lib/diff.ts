export interface DiffLine {
  kind: 'same' | 'add' | 'del'
  text: string
  /** The line's numbers in the old and in the new text. */
  before?: number
  after?: number
}

/**
 * maxCells limits the size of the table that finds the longest common subsequence. If the table would be larger, diff
 * reports all lines from the first change to the last as removed and added.
 */
const maxCells = 4_000_000

// Adding a field to the end of a JSON list adds a comma to the line before. The diff treats that line as unchanged.
const essence = (line: string) => line.replace(/,$/, '')

/** diff compares two texts line by line, by their longest common subsequence. */
export function diff(oldText: string, newText: string): DiffLine[] {
  const [oldLines, newLines] = [oldText.split('\n'), newText.split('\n')]
  const [a, b] = [oldLines.map(essence), newLines.map(essence)]
  let [start, endA, endB] = [0, a.length, b.length]
  while (start < endA && start < endB && a[start] === b[start]) start++
  while (endA > start && endB > start && a[endA - 1] === b[endB - 1]) [endA, endB] = [endA - 1, endB - 1]

  const width = endB - start + 1
  const cells = (endA - start + 1) * width
  const table = new Uint16Array(cells <= maxCells ? cells : 0)
  const common = (i: number, j: number) => table[(i - start) * width + j - start] ?? 0
  for (let i = endA - 1; table.length && i >= start; i--) {
    for (let j = endB - 1; j >= start; j--) {
      const length = a[i] === b[j] ? common(i + 1, j + 1) + 1 : Math.max(common(i + 1, j), common(i, j + 1))
      table[(i - start) * width + j - start] = length
    }
  }

  const lines: DiffLine[] = []
  for (let i = 0, j = 0; i < a.length || j < b.length;) {
    const [inA, inB] = [i >= start && i < endA, j >= start && j < endB]
    if ((!inA && !inB) || (inA && inB && a[i] === b[j])) {
      lines.push({ kind: 'same', text: newLines[j], before: ++i, after: ++j })
    } else if (inA && (!inB || common(i + 1, j) >= common(i, j + 1))) {
      lines.push({ kind: 'del', text: oldLines[i], before: ++i })
    } else lines.push({ kind: 'add', text: newLines[j], after: ++j })
  }
  return lines
}
