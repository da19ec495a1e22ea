name: Runtimes
description: >-
  Installs the runtimes that deploy/dependencies.sh requires. Python comes with the job's image,
  because setup-python has no builds for Debian.

runs:
  using: composite
  steps:
    - uses: actions/setup-node@v6
      with:
        node-version: 26
    - uses: actions/setup-java@v6
      with:
        distribution: temurin
        java-version: 25
    - uses: actions/setup-go@v6
      with:
        go-version: "1.27"
        cache: false
    - name: Install Maven
      shell: bash
      env:
        VERSION: 3.10.3
      run: |
        curl -sS --fail --location --retry 3 \
          "https://archive.apache.org/dist/maven/maven-3/$VERSION/binaries/apache-maven-$VERSION-bin.tar.gz" |
          tar -xz -C "$RUNNER_TEMP"
        echo "$RUNNER_TEMP/apache-maven-$VERSION/bin" >>"$GITHUB_PATH"
