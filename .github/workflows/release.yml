name: release

on:
  push:
    tags: ["v*"]
  # A trial: it makes and tries the archives, and publishes nothing.
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  archive:
    name: archive for ${{ matrix.system }}
    strategy:
      fail-fast: false
      matrix:
        # A program from Debian 12 needs glibc 2.34. One from the runner's Ubuntu would need a newer one.
        include:
          - { system: x86_64-linux, runner: ubuntu-24.04, container: "rust:1-bookworm" }
          - { system: aarch64-linux, runner: ubuntu-24.04-arm, container: "rust:1-bookworm" }
          - { system: aarch64-macos, runner: macos-15, container: "" }
    runs-on: ${{ matrix.runner }}
    container: ${{ matrix.container }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - name: the tag names the version of Cargo.toml
        if: github.event_name == 'push'
        run: grep -xF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: rustup toolchain install stable --profile minimal && rustup default stable
      - run: SLOTPROOF_COMMIT=${GITHUB_SHA:0:12} scripts/build-archive --out archive 2>&1 | tee build.log
      - name: the program needs the glibc that the manual names
        if: runner.os == 'Linux'
        run: |
          needed=$(grep -o 'glibc [0-9.]* or newer' build.log)
          grep -F "$needed" docs/start/installing.md
      - name: the demo, from the unpacked archive
        run: |
          (cd archive && shasum -a 256 -c ./*.sha256)
          unpacked=$(mktemp -d)
          tar -xzf archive/*.tar.gz --strip-components=1 -C "$unpacked"
          cd "$unpacked"
          bin/slotproof --version
          bin/slotproof demo
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.system }}
          path: archive/
          if-no-files-found: error

  attach:
    name: attach the archives to the release
    needs: archive
    # An archive whose demo has passed is published, even if another system has failed.
    if: ${{ !cancelled() && github.event_name == 'push' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v4
        with:
          path: archive
          merge-multiple: true
      - run: |
          ls archive/*.tar.gz
          if ! gh release view "$GITHUB_REF_NAME" >/dev/null 2>&1; then
            gh release create "$GITHUB_REF_NAME" --verify-tag --title "Slotproof ${GITHUB_REF_NAME#v}" --notes "CHANGELOG.md lists the changes."
          fi
          gh release upload "$GITHUB_REF_NAME" archive/* --clobber
