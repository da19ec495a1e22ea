# Lists the skipped Python tests in ctest's Testing/Temporary/LastTest.log:
#
#   test CTEST_NAME CLASS.METHOD: REASON    for each skipped test
#   file CTEST_NAME                         for each file that passed without running any test

/^[0-9]+\/[0-9]+ Test: / { file = $3; listed = 0 }

match($0, /\(__main__\.[^)]+\)/) { test = substr($0, RSTART + 10, RLENGTH - 11) }

match($0, /(^|\.\.\. )skipped ['"].*['"]$/) {
    reason = substr($0, RSTART)
    sub(/^[^'"]*['"]/, "", reason)
    print "test " file " " test ": " substr(reason, 1, length(reason) - 1)
    listed++
}

/^Ran [0-9]+ tests? in / { ran = $2 + 0 }

/^(OK|FAILED) \(/ && match($0, /skipped=[0-9]+/) {
    skipped = substr($0, RSTART + 8, RLENGTH - 8) + 0
    for (; listed < skipped; listed++) print "test " file ": no reason was printed; run it with -v"
    if ($1 == "OK" && skipped >= ran) print "file " file
}
