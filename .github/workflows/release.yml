name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  image:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: deploy/release.sh chart image
      - uses: actions/upload-artifact@v7
        with:
          name: image
          path: build/dist/*/files

  build:
    needs: image
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container:
      image: python:3.15-bookworm
      options: --privileged --init # the archives' build mounts file systems
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: ./.github/actions/runtimes
      - uses: actions/download-artifact@v8
        with:
          name: image
          path: build/dist
      - run: deploy/release.sh package archives sources libraries manifest trial
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: build/dist/*/files

  draft:
    needs: build
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - run: gh release create "$GITHUB_REF_NAME" --draft --notes "See CHANGELOG.md." ./*/files/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}

  # Unlike the draft, this publishes at once. So it needs the repository variable PUSH_TO_REGISTRY.
  push:
    if: vars.PUSH_TO_REGISTRY == 'true'
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 15
    permissions:
      packages: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: image
      - name: Push the image, and a chart that names it
        shell: bash
        run: |
          version=${GITHUB_REF_NAME#v}
          repository=ghcr.io/${GITHUB_REPOSITORY,,}
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker load --input ./*/files/"avocet-$version-image.tar.gz"
          docker tag "avocet:$version" "$repository:$version"
          docker push "$repository:$version"
          tar -xf ./*/files/"avocet-$version.tgz"
          sed -i "s,^image: .*,image: $repository:$version," avocet/values.yaml
          helm package avocet
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          helm push "avocet-$version.tgz" "oci://$repository/charts"
        env:
          TOKEN: ${{ github.token }}
