# .github/workflows/preview.yml: deploys each other branch as a stack, and removes the stack with its branch.
name: Preview

on:
  push:
    branches-ignore: [main, "dependabot/**"]    # Dependabot's runs lack the secret
  delete:

permissions:
  contents: read

jobs:
  preview:
    if: (github.event_name == 'push' && !github.event.deleted) || github.event.ref_type == 'branch'
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    environment: preview
    # A removal waits for the running deployment of its branch.
    concurrency: preview-${{ github.event_name == 'delete' && github.event.ref || github.ref_name }}
    steps:
      - if: github.event_name == 'push'
        uses: actions/checkout@v5
        with:
          persist-credentials: false      # keeps the token out of the build context
          lfs: true
          submodules: recursive

      # The name of a branch may contain shell syntax, so the script gets it as a variable.
      # The hash distinguishes names such as fix/a and fix-a.
      - name: Name the stack
        env:
          BRANCH: ${{ github.event_name == 'delete' && github.event.ref || github.ref_name }}
        run: |
          export LC_ALL=C
          slug=$(printf %s "$BRANCH" | tr '[:upper:]' '[:lower:]' | tr -cs 'a-z0-9' - | cut -c 1-16)
          hash=$(printf %s "$BRANCH" | sha256sum | cut -c 1-8)
          echo "STACK=notes-preview-$slug-$hash" | tr -s - >>"$GITHUB_ENV"

      - name: Install Drover
        env:
          DROVER_RELEASE_URL: ${{ vars.DROVER_RELEASE_URL }}
        run: |
          curl -fsSL -o "$RUNNER_TEMP/install.sh" "${DROVER_RELEASE_URL:?}/install.sh"
          sh "$RUNNER_TEMP/install.sh" --prefix "$RUNNER_TEMP/drover" "$DROVER_RELEASE_URL"
          echo "$RUNNER_TEMP/drover/bin" >>"$GITHUB_PATH"

      - name: Deploy
        if: github.event_name == 'push'
        env:
          DROVER_CREDENTIALS: ${{ secrets.DROVER_CREDENTIALS }}
          PREVIEW_DOMAIN: ${{ vars.PREVIEW_DOMAIN }}
        run: |
          drover stack deploy -c compose.yaml -c compose.preview.yaml "$STACK"
          echo "https://$STACK.$PREVIEW_DOMAIN" >>"$GITHUB_STEP_SUMMARY"

      - name: Remove
        if: github.event_name == 'delete'
        env:
          DROVER_CREDENTIALS: ${{ secrets.DROVER_CREDENTIALS }}
        run: drover stack rm --accept-risk owned-secret "$STACK"
