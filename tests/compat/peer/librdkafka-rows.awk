# Turns the log of librdkafka's test runner into a line for each test. After a failure the runner prints no summary.
# Variables: number, of the tests that ran; rc, the runner's exit status.

function name_in(line) {
  match(line, number "_[a-z0-9_]+")
  return substr(line, RSTART, RLENGTH)
}

/= Running test [0-9]/ { word[name_in($0)] = "FAIL" }
/= Test [0-9a-z_]+ PASSED/ && !(name_in($0) in why) {
  word[name_in($0)] = "PASS"
  seconds[name_in($0)] = substr($0, index($0, "/") + 1)
}
$0 ~ "^### Test \"" number {
  name = name_in($0)
  getline
  if (!(name in why)) why[name] = substr($0, 1, 160)
  word[name] = "FAIL"
  has_failed = 1
}
$0 ~ "^[|] +" number "_.* SKIPPED " {
  split($0, cell, / *[|] */)
  word[cell[2]] = "SKIP"
  why[cell[2]] = cell[5]
}
/= Test [0-9a-z_]+ SKIPPED/ { word[name_in($0)] = "SKIP" }

END {
  for (name in word) {
    if (rc != 0 && !has_failed && word[name] != "SKIP") {
      word[name] = "FAIL"
      why[name] = rc == 124 ? "no end within TEST_SECONDS" : "the runner ended with status " rc
    }
    printf "%s %-40s %6.1fs  %s\n", word[name], name, seconds[name], why[name]
    count++
  }
  if (!count && rc != 0) print "FAIL", number, "0.0s  the runner ended with status " rc
}
