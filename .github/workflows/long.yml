name: long

on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

env:
  # Each run gives the random tests other inputs. A test that fails prints this seed.
  SLOTPROOF_SEED: ${{ github.run_id }}

jobs:
  test:
    name: all tests, with a fresh seed
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with:
          # The releases are built from the history.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
      - run: rustup toolchain install stable --profile minimal --component rustfmt,clippy && rustup default stable
      - run: SLOTPROOF_LONG=1 scripts/test-all

  advisories:
    name: new advisories
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: EmbarkStudios/cargo-deny-action@v2
